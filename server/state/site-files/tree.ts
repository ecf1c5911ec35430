import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { scratchDirectory } from "../../../common/remove-tree.ts";
import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import {
  bytesOf,
  itemOf,
  kindOf,
  modeOf,
  type SiteEntry,
  type SiteFiles,
  siteFilesOf,
  storedNames,
} from "../model/site-files.ts";

/** Returns the entries that cannot be part of a site's directory. Without them, the files can be written below any directory. */
export function pathErrors(files: SiteFiles): ValidationError[] {
  return [...files.values()].flatMap((entry) => {
    const message = pathError(entry, files);
    return message === undefined ? [] : [{ source: entry.path, path: [], message }];
  });
}

function pathError({ path, base64, link }: SiteEntry, files: SiteFiles): string | undefined {
  const names = path.split("/");
  const [top = ""] = names;
  if (
    path.length > 1024 ||
    names.some((name) => /^\.{0,2}$|\p{Cc}/u.test(name) || Buffer.byteLength(name) > 255)
  )
    return "is not a valid relative path";
  if (!storedNames.includes(top))
    return "is not a template, a file of Slurm or a part of an image definition";
  const isDirectory = top === "templates" || top.endsWith(".d");
  if (isDirectory !== names.length > 1) return `${top} must be a ${isDirectory ? "directory" : "file"}`;
  if (base64 === undefined ? path === itemOf(path) : link !== undefined)
    return "expected the content of a file";
  if (link === "" || link?.includes("\0") === true) return "is not a valid link";
  const parent = names
    .map((_, count) => files.get(names.slice(0, count).join("/")))
    .find((entry) => (entry?.base64 ?? entry?.link) !== undefined);
  return parent && `${parent.path} is not a directory`;
}

/** Writes entries below an empty directory. */
export function writeEntries(directory: string, entries: readonly SiteEntry[]): void {
  const errors = pathErrors(siteFilesOf(entries));
  if (errors.length > 0) throw new AppError("invalid", "cannot write the site's files", { errors });
  for (const entry of siteFilesOf(entries).values()) {
    const place = join(directory, entry.path);
    mkdirSync(dirname(place), { recursive: true });
    // The permissions must not depend on the umask, because they decide who can read Slurm's files.
    for (let above = dirname(entry.path); above !== "."; above = dirname(above))
      chmodSync(join(directory, above), 0o755);
    if (entry.link !== undefined) symlinkSync(entry.link, place);
    else if (entry.base64 === undefined) mkdirSync(place);
    else {
      writeFileSync(place, bytesOf(entry), { mode: modeOf(entry), flag: "wx" });
      chmodSync(place, modeOf(entry));
    }
  }
}

/** Writes the image definitions to a private temporary directory, because a build reads them as files. `path` is its `images.d`. */
export function unpackDefinitions(entries: Iterable<SiteEntry>): { path: string } & Disposable {
  const scratch = scratchDirectory(join(tmpdir(), "provision-site-"));
  const remove = (): void => scratch[Symbol.dispose]();
  try {
    writeEntries(
      scratch.path,
      [...entries].filter(({ path }) => kindOf(path) === "image"),
    );
  } catch (error) {
    remove();
    throw error;
  }
  return { path: join(scratch.path, "images.d"), [Symbol.dispose]: remove };
}
