import type { FileHandle } from "node:fs/promises";
import { MemoryFile } from "../../../base/net/memory-file.ts";
import { type Chunk, memoryChunk, readFully, sliceBytes } from "./open-file.ts";

/** The memory that holds the bytes of a cached file. */
export type FileContent = {
  /** Reads the whole file from disk, calling `onRead` with the number of bytes read so far. */
  fill: (handle: FileHandle, onRead: (bytes: number) => void) => Promise<void>;
  /** Returns a chunk of the part that has been read. */
  chunk: (offset: number, length: number) => Chunk;
  /** A descriptor from which the kernel can send directly. */
  descriptor?: number;
  /** Frees the memory. It is called once, after the last use. */
  free: () => void;
};

/** The size of one read from the disk. */
const readBytes = 1024 * 1024;

/** Node sends smaller files itself, because one write costs no more than sending by the kernel. */
const leastKernelBytes = 256 * 1024;

/** Allocates the memory for a file. With `byKernel`, a large file gets a memory file if the system supports that. */
export function fileContent(sizeBytes: number, byKernel: boolean): FileContent {
  const file = byKernel && sizeBytes >= leastKernelBytes ? MemoryFile.make() : undefined;
  return file === undefined ? bufferContent(sizeBytes) : kernelContent(sizeBytes, file);
}

function bufferContent(sizeBytes: number): FileContent {
  const bytes = Buffer.allocUnsafeSlow(sizeBytes);
  return {
    fill: async (handle, onRead) => {
      for (let at = 0; at < sizeBytes; onRead(at)) {
        const length = Math.min(readBytes, sizeBytes - at);
        await readFully(handle, bytes, { offset: at, length, position: at });
        at += length;
      }
    },
    chunk: (offset, length) => memoryChunk(bytes, offset, length),
    free: () => undefined,
  };
}

function kernelContent(sizeBytes: number, file: MemoryFile): FileContent {
  return {
    fill: async (handle, onRead) => {
      const between = Buffer.allocUnsafeSlow(readBytes);
      for (let at = 0; at < sizeBytes; onRead(at)) {
        const length = Math.min(readBytes, sizeBytes - at);
        await readFully(handle, between, { offset: 0, length, position: at });
        await file.write(between.subarray(0, length), at);
        at += length;
      }
    },
    chunk: (offset, length) => memoryChunk(file.read(offset, Math.min(length, sliceBytes)), 0, length),
    descriptor: file.fd,
    free: () => file.close(),
  };
}
