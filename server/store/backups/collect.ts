import { constants, type Stats } from "node:fs";
import { lstat, open, readdir, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, relative, resolve } from "node:path";
import { errnoOf, messageOf } from "../../lib/errors.ts";
import { exceedsLimit, limits } from "../../lib/limits.ts";
import { listOrEmpty } from "../../os/files.ts";
import {
  bulkDirectories,
  type HeadPaths,
  isCopied,
  type Omission,
  pathsOf,
  siteFileNames,
  type SitePlaces,
  stateFiles,
  systemFiles,
} from "../head-files.ts";
import { isBackupHeader } from "./checksum.ts";
import type { HeadFiles, Place, StoredFile } from "./contents.ts";

/** The names of a tree are relative to `base`. `wants` selects among the entries of its directories. */
type Tree = { place: Place; base: string; wants?: (name: string, isDirectory: boolean) => boolean };

/** Directories in which most files belong to the system or to a user. */
const generalDirectory = /^\/(?:(?!provision$)[^/]*|home\/[^/]+|usr\/local\/etc|var\/(?:lib|tmp))$/;

/**
 * Reads the files that a backup holds besides the database. Links are followed, so that a restore needs nothing outside
 * the places of the table. A file that cannot be read is listed as omitted: it must not prevent the backup of the database.
 */
export async function collectHeadFiles(paths: HeadPaths, places: SitePlaces): Promise<HeadFiles> {
  const { file, stateDirectory } = paths;
  const { configDirectory, templates, tlsFiles } = places;
  const bulk = bulkDirectories(paths);
  const apart = await Promise.all([stateDirectory, ...bulk.map(({ path }) => path)].map(realOrGiven));
  // A restore writes the marker of an initialized head itself.
  const walk = new Walk(apart, [`${file}.initialized`]);
  walk.omitted.push(...bulk, ...systemFiles(paths));

  // The most important files come first, because a limit ends the walk.
  await walk.root({ place: "configuration", base: file }, file);
  for (const path of tlsFiles)
    await walk.root({ place: "tls", base: "/", wants: () => false }, resolve(path));
  for (const entry of stateFiles) {
    for (const path of pathsOf(entry, stateDirectory, listOrEmpty)) {
      if (entry.omitted !== undefined) walk.omitted.push({ path, reason: entry.omitted });
      else if (isCopied(entry)) await walk.root({ place: "state", base: stateDirectory }, path);
    }
  }
  if (templates !== undefined)
    await walk.root({ place: "template", base: templates, wants: mayBeTemplate }, templates);
  const site: Tree = { place: "site", base: configDirectory };
  const present = listOrEmpty(configDirectory);
  for (const name of siteFileNames.filter((each) => present.includes(each)))
    await walk.root(site, join(configDirectory, name));
  const real = await realOrGiven(configDirectory);
  if (generalDirectory.test(real) || apart.includes(real)) {
    const reason = "other files beside the configuration file, whose directory has other uses";
    walk.omitted.push({ path: configDirectory, reason });
  } else await walk.root(site, configDirectory);
  return { files: walk.files, omitted: walk.omitted };
}

function mayBeTemplate(name: string, isDirectory: boolean): boolean {
  return !name.startsWith(".") && (isDirectory || name.endsWith(".hbs"));
}

/** Returns true if `inner` is `outer` or lies below it. Both are absolute and normalized. */
export function contains(outer: string, inner: string): boolean {
  return join(inner, "/").startsWith(join(outer, "/"));
}

function realOrGiven(path: string): Promise<string> {
  return realpath(path).catch(() => resolve(path));
}

class Walk {
  readonly files: StoredFile[] = [];
  readonly omitted: Omission[] = [];
  readonly #apart: readonly string[];
  /** The paths that are stored or omitted. Trees can overlap. */
  readonly #settled: Set<string>;
  readonly #visited = new Set<string>();
  #bytes = 0;

  /** The walk does not enter the directories in `apart`, and it ignores the files in `ignored`. */
  constructor(apart: readonly string[], ignored: readonly string[]) {
    this.#apart = apart;
    this.#settled = new Set(ignored);
  }

  /** Stores a file or a tree, and the modes of the directories above it, which may be all that protects a key. */
  async root(tree: Tree, given: string): Promise<void> {
    const path = resolve(given);
    for (const parent of ancestorsOf(path).filter((each) => !this.#settled.has(`${each}/`))) {
      this.#settled.add(`${parent}/`);
      const mode = await modeOfCopy(parent).catch(() => undefined);
      if (mode !== undefined) this.files.push({ place: "parent", name: parent, mode });
    }
    if (!(await this.#visit(tree, path, []))) {
      const reason = `some or all of it: the backup ${exceedsLimit(limits.backupFiles, "files")}`;
      this.omitted.push({ path, reason });
    }
  }

  /** `above` has the real paths of the directories that are being read. Returns false at the limit on files. */
  async #visit(tree: Tree, path: string, above: readonly string[]): Promise<boolean> {
    if (this.#visited.add(path).size > limits.backupFiles) return false;
    try {
      const [real, status] = await Promise.all([realpath(path), stat(path)]);
      if (above.length > 0 && tree.wants?.(basename(path), status.isDirectory()) === false) return true;
      if (!status.isDirectory()) await this.#addFile(tree, path, status);
      else if (above.some((directory) => contains(real, directory)))
        this.#omit(path, "a link to a directory that contains it");
      else if (above.length === 0 || !this.#apart.includes(real)) {
        const names = await readdir(path);
        await this.#store(tree, path);
        // Hidden directories such as .git come last, because they are the most likely to reach a limit.
        const isHidden = (name: string): number => Number(name.startsWith("."));
        for (const name of names.toSorted().toSorted((one, other) => isHidden(one) - isHidden(other)))
          if (!(await this.#visit(tree, join(path, name), [...above, real]))) return false;
      }
    } catch (error) {
      this.#omit(path, await whyUnreadable(path, error));
    }
    return true;
  }

  async #addFile(tree: Tree, path: string, status: Stats): Promise<void> {
    if (this.#settled.has(path) || status.isSocket()) return;
    if (!status.isFile()) return this.#omit(path, "not a regular file");
    await using handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
    // A file in /proc has the size 0, and reading it may never end.
    const isEmpty = status.size === 0;
    if (!isEmpty && isBackupHeader((await handle.read(Buffer.alloc(100), 0, 100, 0)).buffer)) return;
    if (status.size > limits.backupFileBytes)
      return this.#omit(path, `the file ${exceedsLimit(limits.backupFileBytes, "bytes")}`);
    if (this.#bytes + status.size > limits.backupBytes)
      return this.#omit(path, `the size of all files ${exceedsLimit(limits.backupBytes, "bytes")}`);
    const content = isEmpty ? new Uint8Array() : await handle.readFile();
    this.#bytes += content.length;
    await this.#store(tree, path, content);
  }

  async #store(tree: Tree, path: string, content?: Uint8Array): Promise<void> {
    if (this.#settled.has(path)) return;
    const mode = await modeOfCopy(path);
    this.#settled.add(path);
    const name = tree.place === "tls" ? path : relative(tree.base, path);
    this.files.push({ place: tree.place, name, mode, ...(content && { content }) });
  }

  #omit(path: string, reason: string): void {
    if (!this.#settled.has(path)) this.omitted.push({ path, reason });
    this.#settled.add(path);
  }
}

/** Returns the directories above an absolute path, outermost first and without the root. */
export function ancestorsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === "/" ? [] : [...ancestorsOf(parent), parent];
}

/** Returns the mode for a restored copy. It is private if a link leads through a directory that other users cannot enter. */
async function modeOfCopy(path: string): Promise<number> {
  const { mode } = await stat(path);
  const own = ancestorsOf(join(await realpath(dirname(path)), basename(path)));
  for (const directory of ancestorsOf(await realpath(path)).filter((each) => !own.includes(each)))
    if (((await stat(directory)).mode & 0o001) === 0) return mode & 0o700;
  return mode & 0o1777;
}

async function whyUnreadable(path: string, error: unknown): Promise<string> {
  const errno = errnoOf(error);
  if (errno === "ELOOP") return "a loop of links";
  if (errno !== "ENOENT") return `cannot be read (${errno ?? messageOf(error)})`;
  return lstat(path).then(
    () => "a link whose target does not exist",
    () => "does not exist",
  );
}
