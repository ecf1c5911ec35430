import { type BigIntStats, constants } from "node:fs";
import { type FileHandle, open, readlink } from "node:fs/promises";
import { AppError, errnoOf } from "../../base/lib/errors.ts";
import type { LoaderPlace } from "../../state/model/arch.ts";

/** A regular file under a root directory, open for reading. The caller must close it. */
export type ConfinedFile = {
  /** For streams (`handle.createReadStream`); `close` closes it too. */
  handle: FileHandle;
  sizeBytes: number;
  modifiedAtMs: number;
  /**
   * A cache key that changes whenever the file changes. It is undefined for a file that was just modified, because a second modification
   * within the same clock tick would not change the key.
   */
  identity: string | undefined;
  /** Reads exactly `length` bytes at `offset`. Throws AppError "unavailable" if the file was truncated. */
  read: (offset: number, length: number) => Promise<Uint8Array>;
  close: () => Promise<void>;
};

/** The open(2) flag that only resolves a path, so that devices and FIFOs are not opened. It has the same value on amd64 and arm64. */
const O_PATH = 0o10000000;

/**
 * Splits a requested path into segments below a root. Leading slashes, repeated slashes and `.` are ignored. Backslashes count as slashes,
 * because Windows loaders and some EFI firmware send them.
 * @throws AppError "forbidden" if the path contains `..` or a NUL byte
 */
export function confinedSegments(requested: string): readonly string[] {
  if (requested.includes("\0")) throw new AppError("forbidden", "the path contains a NUL byte");
  const segments = requested.split(/[/\\]/).filter((segment) => segment !== "" && segment !== ".");
  if (segments.includes("..")) throw new AppError("forbidden", 'the path contains ".."');
  return segments;
}

/**
 * Opens `requested` under `root`, which may itself be a symbolic link. Links are followed if they stay inside the root.
 * The real path is taken from the open descriptor, so the file cannot be swapped between check and read. Returns
 * undefined if the file does not exist.
 * @throws AppError "forbidden" if it is outside the root, not a regular file, or unreadable
 */
export async function openConfined(root: string, requested: string): Promise<ConfinedFile | undefined> {
  const segments = confinedSegments(requested);
  if (segments.length === 0) throw new AppError("forbidden", "the path is a directory, not a file");
  const base = await openPath(root, constants.O_DIRECTORY);
  if (base === undefined) return undefined;
  try {
    const named = await openPath(`${descriptorPath(base)}/${segments.join("/")}`, 0);
    if (named === undefined) return undefined;
    try {
      await requireInside(base, named);
      return await reopened(named);
    } finally {
      await named.close();
    }
  } finally {
    await base.close();
  }
}

/** Returns the descriptor's path in proc(5). It refers to the same file even if the original path is renamed or replaced. */
function descriptorPath(handle: FileHandle): string {
  return `/proc/self/fd/${handle.fd}`;
}

async function openPath(path: string, flags: number): Promise<FileHandle | undefined> {
  try {
    return await open(path, O_PATH | flags);
  } catch (error) {
    return absentOrThrow(error);
  }
}

async function requireInside(base: FileHandle, named: FileHandle): Promise<void> {
  const realRoot = await readlink(descriptorPath(base));
  const realFile = await readlink(descriptorPath(named));
  const inside = realRoot === "/" ? "/" : `${realRoot}/`;
  if (!realFile.startsWith(inside))
    throw new AppError("forbidden", "the path leads outside the served directory");
}

/** Reopens an O_PATH descriptor for reading, after checking that it is a regular file. */
async function reopened(named: FileHandle): Promise<ConfinedFile | undefined> {
  const status = await named.stat({ bigint: true });
  if (!status.isFile()) throw new AppError("forbidden", "not a regular file");
  try {
    const handle = await open(descriptorPath(named), constants.O_RDONLY);
    return confinedFile(handle, status);
  } catch (error) {
    return absentOrThrow(error);
  }
}

/** A file's timestamps are trusted only after this time. It must exceed their resolution (4 ms with ext4 and tmpfs, 2 s with FAT). */
const settledMs = 2500;

function identityOf({ dev, ino, size, mtimeNs, ctimeNs, ctimeMs }: BigIntStats): string | undefined {
  const ageMs = Math.abs(Date.now() - Number(ctimeMs));
  return ageMs > settledMs ? [dev, ino, size, mtimeNs, ctimeNs].join(":") : undefined;
}

function confinedFile(handle: FileHandle, status: BigIntStats): ConfinedFile {
  return {
    handle,
    sizeBytes: Number(status.size),
    modifiedAtMs: Number(status.mtimeNs / 1000n) / 1000,
    identity: identityOf(status),
    read: (offset, length) => readExactly(handle, offset, length),
    close: () => handle.close(),
  };
}

async function readExactly(handle: FileHandle, offset: number, length: number): Promise<Uint8Array> {
  const bytes = Buffer.allocUnsafe(length);
  let filled = 0;
  while (filled < length) {
    const { bytesRead } = await handle.read(bytes, filled, length - filled, offset + filled);
    if (bytesRead === 0) throw new AppError("unavailable", "the file was truncated while it was being read");
    filled += bytesRead;
  }
  return bytes;
}

function absentOrThrow(error: unknown): undefined {
  switch (errnoOf(error)) {
    case "ENOENT":
    case "ENOTDIR":
    case "ENAMETOOLONG":
      return undefined;
    case "EACCES":
    case "EPERM":
    case "ELOOP":
      throw new AppError("forbidden", "the server is not permitted to read the file", { cause: error });
    case "EMFILE":
    case "ENFILE":
      throw new AppError("unavailable", "too many open files", { cause: error });
    case undefined:
    default:
      throw error;
  }
}

/** Opens a loader from the first place that has it. */
export async function openLoader(places: readonly LoaderPlace[]): ReturnType<typeof openConfined> {
  for (const { directory, file } of places) {
    const opened = await openConfined(directory, file);
    if (opened !== undefined) return opened;
  }
  return undefined;
}
