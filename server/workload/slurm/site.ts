import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { slurmSiteFiles } from "../../state/model/slurm-files.ts";
import { readIfExists } from "../../base/os/files.ts";
import type { SlurmLayout } from "./layout.ts";

/** `name` is the path below /etc/slurm. */
export type SiteFile = { name: string; base64: string; mode: number };

/** What the administrator adds to Slurm's configuration: lines for slurm.conf, and further files. */
export type Site = { conf: string; files: readonly SiteFile[] };

/** Every node gets the files in its overlay. */
const maxFiles = 200;
const maxBytes = 4 * 2 ** 20;

/** @throws if a file cannot be read, or the files exceed a limit */
export function readSite({ siteConf, siteDirectory }: SlurmLayout): Site {
  const beside = slurmSiteFiles.map((name) => [name, join(dirname(siteConf), name)] as const);
  const sources = new Map(beside.filter(([, file]) => existsSync(file)));
  /** The names of the files below a directory that other users cannot enter. */
  const enclosed = new Set<string>();
  const visit = (below: string, isParentClosed: boolean): void => {
    const isClosed = isParentClosed || (statSync(join(siteDirectory, below)).mode & 0o001) === 0;
    for (const entry of readdirSync(join(siteDirectory, below)).toSorted()) {
      // Editors and version control leave such files.
      if (/^[.#]|~$/.test(entry)) continue;
      const name = join(below, entry);
      const file = join(siteDirectory, name);
      if (!/^[\w.+-]+$/.test(entry))
        throw new Error(`${file}: a name may have only letters, digits and . _ + -`);
      if (name === "slurm.conf") throw new Error(`${file} belongs in ${dirname(siteConf)}`);
      if (sources.has(name)) throw new Error(`${file} and ${sources.get(name)} both exist; remove one`);
      if (statSync(file).isDirectory()) visit(name, isClosed);
      else sources.set(name, file);
      if (isClosed) enclosed.add(name);
      if (sources.size > maxFiles) throw new Error(`${siteDirectory} has more than ${maxFiles} files`);
    }
  };
  if (existsSync(siteDirectory)) visit("", false);
  let bytes = 0;
  const files = [...sources].map(([name, file]): SiteFile => {
    const stat = statSync(file);
    if (!stat.isFile()) throw new Error(`${file} is not a regular file`);
    bytes += stat.size;
    if (bytes > maxBytes) throw new Error(`with ${file}, Slurm's files exceed ${maxBytes / 2 ** 20} MiB`);
    // Only root may write them, and only root reads a file that is not public on the head.
    const mode = stat.mode & ((stat.mode & 0o004) === 0 || enclosed.has(name) ? 0o700 : 0o755);
    return { name, base64: readFileSync(file, "base64"), mode };
  });
  return { conf: readIfExists(siteConf) ?? "", files };
}

/** Returns a file that all users can read. */
export function textFile(name: string, text: string): SiteFile {
  return { name, base64: Buffer.from(text).toString("base64"), mode: 0o644 };
}

export function isPublic({ mode }: SiteFile): boolean {
  return (mode & 0o004) !== 0;
}

export function contentOf({ base64 }: SiteFile): Buffer {
  return Buffer.from(base64, "base64");
}
