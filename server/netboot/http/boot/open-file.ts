import { type BigIntStats, constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { AppError } from "../../../base/lib/errors.ts";
import type { Rope } from "../../../base/lib/rope.ts";
import type { BufferPool } from "./buffer-pool.ts";
import type { Representation } from "./selection.ts";

/** A part of a file in memory. Call `release` once, when the bytes have been sent. */
export type Chunk = { bytes: Uint8Array; release: () => void };

/**
 * A memory file from which the kernel can send directly. The first `readyBytes` bytes can be sent without disk access.
 * As with `OpenFile.take`, they include the last byte only when the file is known to be unchanged.
 */
export type KernelSource = { descriptor: number; readyBytes: () => number };

/** A file that is being sent. The caller that opened it must close it. */
export type OpenFile = Representation & {
  /**
   * Returns 1 to `length` bytes from `offset`, without a promise if they are in memory. The range must be inside the file.
   * The last byte of the range is returned only when the file is known to be unchanged. Otherwise the promise rejects, so
   * that a client never completes the download of a mixture of two versions.
   */
  take: (offset: number, length: number) => Chunk | Promise<Chunk>;
  /** Invalid after `close`. */
  kernel?: KernelSource;
  close: () => void;
};

/** The members of an open file that a transfer uses. */
export type SentFile = Pick<OpenFile, "take" | "kernel" | "close">;

/** Identifies the content of a file. The `stamp` changes whenever the content does. */
export type FileIdentity = Representation & { stamp: string; changedAtMs: number; stat: BigIntStats };

/** Opens a regular file. @throws AppError "forbidden" for a FIFO or a device, without blocking on it */
export async function openRegular(path: string): Promise<{ handle: FileHandle; identity: FileIdentity }> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stat = await handle.stat({ bigint: true });
    if (!stat.isFile()) throw new AppError("forbidden", "not a regular file");
    return { handle, identity: fileIdentity(stat) };
  } catch (error) {
    await handle.close();
    throw error;
  }
}

function fileIdentity(stat: BigIntStats): FileIdentity {
  const { dev, ino, size, mtimeNs, ctimeNs } = stat;
  // The stamp has the inode, because one file can replace another within one tick of the file system's clock. It has the
  // ctime, because a copy in place can set the mtime back (cp -p, rsync).
  const stamp = [dev, ino, size, mtimeNs, ctimeNs].map((value) => value.toString(36)).join("-");
  return {
    stamp,
    etag: `"${stamp}"`,
    sizeBytes: Number(size),
    modifiedAtMs: Number(stat.mtimeMs),
    changedAtMs: Number(stat.ctimeMs),
    stat,
  };
}

/** Call this after reading. @throws AppError "unavailable" if the file has changed since it was opened */
export async function requireUnchanged(handle: FileHandle, { stat }: FileIdentity): Promise<void> {
  const now = await handle.stat({ bigint: true });
  const same = now.size === stat.size && now.mtimeNs === stat.mtimeNs;
  // A file that is replaced by rename(2) loses a link, which changes its ctime but not its content.
  if (same && (now.ctimeNs === stat.ctimeNs || now.nlink !== stat.nlink)) return;
  throw new AppError("unavailable", "the file changed while it was being read");
}

/** Reads exactly `length` bytes into `buffer`. */
export async function readFully(
  handle: FileHandle,
  buffer: Uint8Array,
  at: { offset: number; length: number; position: number },
): Promise<void> {
  let filled = 0;
  while (filled < at.length) {
    const { bytesRead } = await handle.read(
      buffer,
      at.offset + filled,
      at.length - filled,
      at.position + filled,
    );
    if (bytesRead === 0) throw new AppError("unavailable", "the file was truncated while it was being read");
    filled += bytesRead;
  }
}

const nothing = (): void => undefined;

/** Wraps an archive in memory so that it can be sent like a file. */
export function memoryFile(bytes: Rope): Pick<OpenFile, "take" | "close" | "sizeBytes"> {
  return {
    sizeBytes: bytes.length,
    take: (offset, length) => memoryChunk(bytes.pieceFrom(offset), 0, length),
    close: nothing,
  };
}

/** The maximum size of one write to the socket. Progress is reported after each write. */
export const sliceBytes = 256 * 1024;

export function memoryChunk(bytes: Uint8Array, offset: number, length: number): Chunk {
  return { bytes: bytes.subarray(offset, offset + Math.min(length, sliceBytes)), release: nothing };
}

/** Closes a file and ignores errors. The file was only read, so a failing close(2) loses nothing. */
export async function closeQuietly(handle: FileHandle): Promise<void> {
  await handle.close().catch(() => undefined);
}

/** Returns a file that is read from the disk as it is sent, through the buffers of a pool. */
export function streamedFile(handle: FileHandle, identity: FileIdentity, pool: BufferPool): OpenFile {
  return {
    ...identity,
    take: async (offset, length) => {
      const buffer = await pool.take();
      const release = (): void => pool.give(buffer);
      try {
        const wanted = Math.min(length, buffer.length);
        await readFully(handle, buffer, { offset: 0, length: wanted, position: offset });
        if (wanted === length) await requireUnchanged(handle, identity);
        return { bytes: buffer.subarray(0, wanted), release };
      } catch (error) {
        release();
        throw error;
      }
    },
    close: () => void closeQuietly(handle),
  };
}
