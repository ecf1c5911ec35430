// Distinguishes a file that was deleted from one whose disk, file server or link is missing.
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { lstat, readdir, realpath, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { innermost } from "../../../common/mounts.ts";
import { isWithin } from "../../../common/paths.ts";
import { errnoOf, messageOf, orUndefined } from "../../base/lib/errors.ts";
import { readJson, readOrEmpty, replaceFile } from "../../base/os/files.ts";
import { ancestorsOf } from "../../state/store/backups/collect.ts";
import { readMounts } from "./foreign-storage.ts";

/** The path of an item, and the configured directory that it belongs to. */
export type Location = {
  path: string;
  root: string;
  /** Set if the item itself can be a link, whose target does not matter. */
  isOpaque?: true;
};

export type MissingSource = {
  path: string;
  reason: string;
  /** Set if nothing shows that the files were stored elsewhere, so a head may create its copies here. */
  isWritable?: true;
};

/** The last good state of a path. Only a directory has an `identity`. */
type Recorded = { mount: string | undefined; isLink: boolean; identity: string | undefined };

type Found =
  | ({ kind: "present"; real: string } & Omit<Recorded, "mount">)
  | { kind: "absent" }
  | { kind: "broken"; reason: string };

type Survey = {
  found: ReadonlyMap<string, Found>;
  now: ReadonlyMap<string, Recorded>;
  before: ReadonlyMap<string, Recorded>;
  mounted: ReadonlySet<string>;
};

/** Records the mounts, links and directories that lead to a set of items. The record outlasts restarts and changes of role. */
export class Sources {
  /** The administrator creates this file to confirm that the missing sources will not return. */
  readonly confirmationFile: string;
  readonly #file: string;
  #recorded: ReadonlyMap<string, Recorded>;

  constructor(directory: string, kind: string) {
    this.confirmationFile = join(directory, `accept-missing-${kind}`);
    this.#file = join(directory, `${kind}-sources.json`);
    this.#recorded = new Map(Object.entries<Recorded>(Object(readJson(this.#file))));
  }

  /** Returns the missing source of each item that has one, and records the others. */
  async check(
    items: ReadonlyMap<string, Location>,
    { mayConfirm }: { mayConfirm: boolean },
  ): Promise<Map<string, MissingSource>> {
    const isConfirmed = mayConfirm && existsSync(this.confirmationFile);
    const found = new Map<string, Found>();
    for (const location of items.values()) {
      for (const path of stepsTo(location).filter((each) => !found.has(each)))
        found.set(path, await examine(path, path === location.path && location.isOpaque === true));
    }
    // The table is read last, because an access makes autofs mount a directory.
    const mounts = readMounts().filter(({ type }) => type !== "autofs");
    const now = new Map<string, Recorded>();
    for (const [path, each] of found) {
      if (each.kind === "present" && (each.isLink || each.identity !== undefined))
        now.set(path, {
          mount: innermost(mounts, each.real)?.path,
          isLink: each.isLink,
          identity: each.identity,
        });
    }
    const survey = { found, now, before: this.#recorded, mounted: new Set(mounts.map(({ path }) => path)) };
    const missing = new Map<string, MissingSource>();
    const next = new Map(now);
    for (const [name, location] of isConfirmed ? [] : items) {
      const source = lostStorage(location, survey) ?? (await doubtfulAbsence(location, survey));
      if (source === undefined) continue;
      missing.set(name, source);
      for (const path of stepsTo(location).filter((each) => isWithin(source.path, each))) {
        const before = this.#recorded.get(path);
        if (before === undefined) next.delete(path);
        else next.set(path, before);
      }
    }
    this.#recorded = next;
    // A full disk must not stop the comparison. The next check writes the file again.
    orUndefined(() => this.#save());
    if (isConfirmed) rmSync(this.confirmationFile, { force: true });
    return missing;
  }

  #save(): void {
    const text = JSON.stringify(Object.fromEntries(this.#recorded));
    if (readOrEmpty(this.#file) === text) return;
    mkdirSync(dirname(this.#file), { recursive: true, mode: 0o755 });
    replaceFile(this.#file, text, { mode: 0o600 });
  }
}

function stepsTo({ path }: Location): string[] {
  return [...ancestorsOf(path), path];
}

/** This also applies to an item that exists, because a mount point can hold outdated files. */
function lostStorage(location: Location, { found, before, mounted }: Survey): MissingSource | undefined {
  for (const path of stepsTo(location)) {
    const [state, { mount, isLink, identity } = {}] = [found.get(path), before.get(path)];
    if (mount !== undefined && !mounted.has(mount))
      return { path, reason: mount === path ? "is not mounted" : `is on ${mount}, which is not mounted` };
    if (state?.kind === "broken") return { path, reason: state.reason };
    const isRemoved = state?.kind === "absent" && found.get(dirname(path))?.kind !== "absent";
    if (isRemoved && isLink === true && identity !== undefined)
      return { path, reason: "was a link, which has been removed" };
  }
  return undefined;
}

async function doubtfulAbsence(
  location: Location,
  { found, now, before }: Survey,
): Promise<MissingSource | undefined> {
  const absent = stepsTo(location).find((path) => found.get(path)?.kind === "absent");
  if (absent === undefined) return undefined;
  if (isWithin(absent, location.root))
    return { path: location.root, reason: "does not exist", isWritable: true };
  const path = dirname(absent);
  const [state, earlier] = [found.get(path), before.get(path)];
  if (state?.kind !== "present" || state.identity === undefined) return undefined;
  // A directory whose last file was deleted is still the same directory.
  if (state.identity !== earlier?.identity && (await isEmpty(path)))
    return { path, reason: "is empty", isWritable: true };
  if (earlier !== undefined && earlier.mount !== now.get(path)?.mount)
    return { path, reason: "is now on another file system, which lacks files", isWritable: true };
  return undefined;
}

async function examine(path: string, isOpaque: boolean): Promise<Found> {
  let isLink = false;
  try {
    const own = await lstat(path);
    isLink = own.isSymbolicLink();
    if (own.isFile() || (isLink && isOpaque))
      return { kind: "present", real: path, isLink: false, identity: undefined };
    const status = isLink ? await stat(path) : own;
    // Device numbers change at a reboot, and a new directory often gets the inode number of the one that it replaces.
    const identity = status.isDirectory() ? `${status.ino} ${status.birthtimeMs}` : undefined;
    return { kind: "present", real: await realpath(path), isLink, identity };
  } catch (error) {
    const errno = errnoOf(error);
    if (errno !== "ENOENT" && errno !== "ENOTDIR")
      return { kind: "broken", reason: `cannot be read (${errno ?? messageOf(error)})` };
    return isLink ? { kind: "broken", reason: "is a link whose target does not exist" } : { kind: "absent" };
  }
}

async function isEmpty(directory: string): Promise<boolean> {
  return (await readdir(directory).catch(() => [])).every((name) => name === "lost+found");
}
