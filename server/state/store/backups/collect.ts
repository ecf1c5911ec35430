import { constants, type Stats } from "node:fs";
import { lstat, open, readdir, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, relative, resolve } from "node:path";
import pLimit from "p-limit";
import { errnoOf, messageOf } from "../../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import { listOrEmpty } from "../../../base/os/files.ts";
import { unlessAborted } from "../../../base/os/timers.ts";
import {
  bulkDirectories,
  type HeadPaths,
  isCopied,
  type Omission,
  pathsOf,
  ledgerFiles,
  programsLink,
  siteFileNames,
  type SitePlaces,
  stateFiles,
  systemFiles,
} from "../head-files.ts";
import { isBackupHeader } from "./checksum.ts";
import type { HeadFiles, Place, StoredFile } from "./contents.ts";

/** The names of a tree are relative to `base`. `wants` selects among the entries of its directories. */
type Tree = { place: Place; base: string; wants?: (name: string, isDirectory: boolean) => boolean };

type Step = { path: string; read: () => Promise<void> };

/** Directories in which most files belong to the system, to a user or to a lab, which has a copy of /etc. */
const generalDirectory =
  /^\/(?:(?!provision$)[^/]*|home\/[^/]+|usr\/local\/etc|var\/(?:lib|tmp)|run\/provision-lab[^/]*)$/;

const oneAtATime = pLimit(1);

/** The walk that has not ended. One that hangs on a mount holds one of the process's four file system threads. */
let unfinished: Walk | undefined;

/**
 * Reads the files that a backup holds besides the database. Links are followed, so that a restore needs nothing outside
 * the places of the table. A file that cannot be read, or not in time, is listed as omitted: it must not prevent the
 * backup of the database.
 */
export function collectHeadFiles(paths: HeadPaths, places: SitePlaces): Promise<HeadFiles> {
  return oneAtATime(collect, paths, places);
}

/** Returns the path for which a walk is still waiting after its deadline. */
export function hungPath(): string | undefined {
  return unfinished?.isLate === true ? unfinished.current : undefined;
}

async function collect(paths: HeadPaths, places: SitePlaces): Promise<HeadFiles> {
  const { file, stateDirectory } = paths;
  const { configDirectory, templates, tlsFiles } = places;
  const bulk = bulkDirectories(paths);
  const deadline = AbortSignal.timeout(limits.backupSeconds * 1000);
  // A restore writes the marker of an initialized head itself, and the head creates the link at each start.
  const ignored = [`${file}.initialized`, programsLink(paths), ...ledgerFiles(paths)];
  const walk = new Walk([stateDirectory, ...bulk.map(({ path }) => path)], ignored, deadline);
  walk.omitted.push(...bulk, ...systemFiles(paths));

  // The most important files come first, because a limit ends the walk.
  const steps: Step[] = [];
  const add = (tree: Tree, path: string): void =>
    void steps.push({ path, read: () => walk.root(tree, path) });
  add({ place: "configuration", base: file }, file);
  for (const path of tlsFiles) add({ place: "tls", base: "/", wants: () => false }, resolve(path));
  for (const entry of stateFiles) {
    for (const path of pathsOf(entry, stateDirectory, listOrEmpty)) {
      if (entry.omitted !== undefined) walk.omitted.push({ path, reason: entry.omitted });
      else if (isCopied(entry)) add({ place: "state", base: stateDirectory }, path);
    }
  }
  if (templates !== undefined) add({ place: "template", base: templates, wants: mayBeTemplate }, templates);
  steps.push({ path: configDirectory, read: () => readSite(walk, configDirectory) });
  const late = await runSteps(steps, walk, deadline);
  // These are copies, because a stuck walk can still add to its lists.
  return { files: [...walk.files], omitted: [...walk.omitted, ...late] };
}

/** Returns the steps that did not finish before the deadline. */
async function runSteps(steps: readonly Step[], walk: Walk, deadline: AbortSignal): Promise<Omission[]> {
  let finished = 0;
  const omitRest = (reason: string): Omission[] =>
    steps.slice(finished).map(({ path }) => ({ path, reason, failed: true }));
  if (unfinished !== undefined) return omitRest(`an earlier backup still waits for ${unfinished.current}`);
  const run = async (): Promise<void> => {
    for (const { read } of steps) {
      await read();
      if (deadline.aborted) return;
      finished += 1;
    }
  };
  unfinished = walk;
  await unlessAborted(
    run().finally(() => (unfinished = undefined)),
    deadline,
  );
  const limit = exceedsLimit(limits.backupSeconds, "seconds");
  return omitRest(`some or all of it: the backup ${limit} while reading ${walk.current}`);
}

async function readSite(walk: Walk, directory: string): Promise<void> {
  const site: Tree = { place: "site", base: directory };
  walk.current = directory;
  const present = await readdir(directory).catch((): string[] => []);
  for (const name of siteFileNames.filter((each) => present.includes(each)))
    await walk.root(site, join(directory, name));
  const real = await realOrGiven(directory);
  if (generalDirectory.test(real) || (await walk.isApart(real))) {
    const reason = "other files beside the configuration file, whose directory has other uses";
    walk.omitted.push({ path: directory, reason });
  } else await walk.root(site, directory);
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

/** Makes one file system call at a time, so that a hung mount cannot take all threads. */
class Walk {
  readonly files: StoredFile[] = [];
  readonly omitted: Omission[] = [];
  /** The path that is being read. */
  current = "";
  readonly #apart: readonly string[];
  #realApart: string[] | undefined;
  readonly #deadline: AbortSignal;
  /** The paths that are stored or omitted. Trees can overlap. */
  readonly #settled = new Set<string>();
  readonly #ignored: readonly string[];
  readonly #visited = new Set<string>();
  #bytes = 0;

  /** The walk does not enter the directories in `apart`, and it ignores the paths in `ignored`. */
  constructor(apart: readonly string[], ignored: readonly string[], deadline: AbortSignal) {
    this.#apart = apart;
    this.#ignored = ignored;
    this.#deadline = deadline;
  }

  get isLate(): boolean {
    return this.#deadline.aborted;
  }

  /** Resolves the directories only when it must, so that the most important files are read even if an export hangs. */
  async isApart(real: string): Promise<boolean> {
    if (this.#realApart === undefined) {
      this.#realApart = [];
      for (const path of this.#apart) {
        this.current = path;
        this.#realApart.push(await realOrGiven(path));
      }
    }
    return this.#realApart.includes(real);
  }

  /** Stores a file or a tree, and the modes of the directories above it, which may be all that protects a key. */
  async root(tree: Tree, given: string): Promise<void> {
    const path = resolve(given);
    this.current = path;
    for (const parent of ancestorsOf(path).filter((each) => !this.#settled.has(`${each}/`))) {
      this.#settled.add(`${parent}/`);
      const mode = await modeOfCopy(parent).catch(() => undefined);
      if (mode !== undefined) this.files.push({ place: "parent", name: parent, mode });
    }
    if (!(await this.#visit(tree, path, []))) {
      const reason = `some or all of it: the backup ${exceedsLimit(limits.backupFiles, "files")}`;
      this.omitted.push({ path, reason, failed: true });
    }
  }

  /** `above` has the real paths of the directories that are being read. Returns false at the limit on files. */
  async #visit(tree: Tree, path: string, above: readonly string[]): Promise<boolean> {
    if (this.#deadline.aborted || this.#ignored.includes(path)) return true;
    this.current = path;
    if (this.#visited.add(path).size > limits.backupFiles) return false;
    try {
      const real = await realpath(path);
      const status = await stat(path);
      if (above.length > 0 && tree.wants?.(basename(path), status.isDirectory()) === false) return true;
      if (!status.isDirectory()) await this.#addFile(tree, path, status);
      else if (above.some((directory) => contains(real, directory)))
        this.#omit({ path, reason: "a link to a directory that contains it" });
      else if (above.length === 0 || !(await this.isApart(real))) {
        const names = await readdir(path);
        await this.#store(tree, path);
        // Hidden directories such as .git come last, because they are the most likely to reach a limit.
        const isHidden = (name: string): number => Number(name.startsWith("."));
        for (const name of names.toSorted().toSorted((one, other) => isHidden(one) - isHidden(other)))
          if (!(await this.#visit(tree, join(path, name), [...above, real]))) return false;
      }
    } catch (error) {
      this.#omit({ path, ...(await whyUnreadable(path, error)) });
    }
    return true;
  }

  async #addFile(tree: Tree, path: string, status: Stats): Promise<void> {
    if (this.#settled.has(path) || status.isSocket()) return;
    if (!status.isFile()) return this.#omit({ path, reason: "not a regular file" });
    await using handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
    // A file in /proc has the size 0, and reading it may never end.
    const isEmpty = status.size === 0;
    if (!isEmpty && isBackupHeader((await handle.read(Buffer.alloc(100), 0, 100, 0)).buffer)) return;
    if (status.size > limits.backupFileBytes)
      return this.#omit({
        path,
        reason: `the file ${exceedsLimit(limits.backupFileBytes, "bytes")}`,
        failed: true,
      });
    if (this.#bytes + status.size > limits.backupBytes)
      return this.#omit({
        path,
        reason: `the size of all files ${exceedsLimit(limits.backupBytes, "bytes")}`,
        failed: true,
      });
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

  #omit(omission: Omission): void {
    if (!this.#settled.has(omission.path)) this.omitted.push(omission);
    this.#settled.add(omission.path);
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

async function whyUnreadable(path: string, error: unknown): Promise<Omit<Omission, "path">> {
  const errno = errnoOf(error);
  if (errno === "ELOOP") return { reason: "a loop of links" };
  if (errno !== "ENOENT") return { reason: `cannot be read (${errno ?? messageOf(error)})`, failed: true };
  return lstat(path).then(
    () => ({ reason: "a link whose target does not exist" }),
    () => ({ reason: "does not exist" }),
  );
}
