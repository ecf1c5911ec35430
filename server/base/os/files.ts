import { randomBytes } from "node:crypto";
import {
  chmodSync,
  chownSync,
  closeSync,
  fsyncSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { open, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import { parseJson } from "../../../common/parse-json.ts";
import { errnoOf, orUndefined } from "../lib/errors.ts";

/** A file system in memory, for temporary files while the disks are full. */
export const memoryDirectory = "/dev/shm";

export type Owner = { uid: number; gid: number };

type Attributes = {
  /** The exact mode, whatever the umask is. Without it, the file gets 0644 less the umask. */
  mode?: number | undefined;
  owner?: Owner | undefined;
};

/** Replaces or creates a file durably. After a failure or a power cut, the file has either its old or its new content. */
export function replaceFile(file: string, content: string | Uint8Array, attributes: Attributes = {}): void {
  replaceWith(file, (draft) => createFile(draft, content, attributes));
}

/** Creates a file that must not exist yet. */
export function createFile(file: string, content: string | Uint8Array, { mode, owner }: Attributes): void {
  writeFileSync(file, content, { mode: mode === undefined ? 0o644 : 0o600, flag: "wx" });
  if (owner !== undefined) chownSync(file, owner.uid, owner.gid);
  // The mode is set last, because chown clears the set-user-ID bit.
  if (mode !== undefined) chmodSync(file, mode);
}

/**
 * Like `replaceFile`, but `create` makes the new file or link at the temporary path `draft`. A caller that cleans up after
 * a crash passes a fixed path, and must then be the file's only writer.
 */
export function replaceWith(file: string, create: (draft: string) => void, draft = draftBeside(file)): void {
  discard(draft);
  try {
    create(draft);
    if (lstatSync(draft).isFile()) flushSync(draft);
    renameSync(draft, file);
  } finally {
    // A draft also remains after a successful rename(2) if both names are links to one inode.
    discard(draft);
  }
  flushSync(dirname(file));
}

/** Like `replaceWith`, for a file that is large or that another program writes. */
export async function replaceWithAsync(
  file: string,
  create: (draft: string) => Promise<unknown>,
  draft = draftBeside(file),
): Promise<void> {
  discard(draft);
  try {
    await create(draft);
    if (lstatSync(draft).isFile()) await flush(draft);
    await rename(draft, file);
  } finally {
    discard(draft);
  }
  await flush(dirname(file));
}

/** The name starts with a dot, so that programs that read the whole directory skip it. */
function draftBeside(file: string): string {
  return join(dirname(file), `.provision-${randomBytes(8).toString("hex")}`);
}

/** Never throws, so that it cannot hide the error of the write. */
function discard(draft: string): void {
  orUndefined(() => rmSync(draft, { force: true }));
}

/** Flushes a file, or the names in a directory, so that they survive a power cut. */
export async function flush(path: string): Promise<void> {
  try {
    await using handle = await open(path);
    await handle.sync();
  } catch (error) {
    if (!isUnflushableDirectory(path, error)) throw error;
  }
}

export function flushSync(path: string): void {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, "r");
    fsyncSync(descriptor);
  } catch (error) {
    if (!isUnflushableDirectory(path, error)) throw error;
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

/** A user may be allowed to write to a directory but not to open it, and some file systems have no fsync for directories. */
function isUnflushableDirectory(path: string, error: unknown): boolean {
  return ["EACCES", "EINVAL"].includes(errnoOf(error) ?? "") && statSync(path).isDirectory();
}

/** Renames a log to `FILE.1` if it would exceed `maxBytes` with `addedBytes` more. The previous `FILE.1` is lost. */
export function rotateLog(file: string, maxBytes: number, addedBytes = 0): void {
  const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0;
  if (size > 0 && size + addedBytes > maxBytes) renameSync(file, `${file}.1`);
}

/** Returns the text of a file, or an empty string if it cannot be read for any reason, as is common in /proc. */
export function readOrEmpty(file: string, encoding: BufferEncoding = "utf8"): string {
  return orUndefined(() => readFileSync(file, encoding)) ?? "";
}

/** Returns the text of a file, or undefined if it does not exist. Other errors are thrown. */
export function readIfExists(file: string): string | undefined {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if (errnoOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** Returns the value in a JSON file, or undefined if the file is missing, unreadable or damaged. */
export function readJson(file: string): unknown {
  return parseJson(readOrEmpty(file));
}

/** Returns the names in a directory, or none if it cannot be read for any reason. */
export function listOrEmpty(directory: string): string[] {
  return orUndefined(() => readdirSync(directory)) ?? [];
}

/** Returns the free space where a directory is or would be, or undefined if it is unknown. */
export function freeBytes(directory: string): number | undefined {
  for (let place = directory; ; place = dirname(place)) {
    try {
      const { bavail, bsize } = statfsSync(place);
      return bavail * bsize;
    } catch {
      if (place === "/") return undefined;
    }
  }
}
