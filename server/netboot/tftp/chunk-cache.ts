import { LRUCache } from "lru-cache";
import { type PinnedBytes, pinned } from "../../base/net/libc.ts";
import type { ServedFile } from "./served-file.ts";

export type ChunkCacheOptions = {
  /** The maximum size of the cache. An evicted chunk does not count, even if a transfer is still using it. */
  limitBytes: number;
  /** The largest block size. Chunks overlap by this much, so that every block fits completely in one chunk. */
  blockBytes: number;
};

/**
 * The distance between the start offsets of consecutive chunks. This is about 45 blocks of 1468 bytes, the largest
 * block size for standard Ethernet.
 */
export const chunkStepBytes = 64 * 1024;

type Kept = { bytes: PinnedBytes | Promise<PinnedBytes> };

/**
 * Caches files in chunks, so that concurrent clients share one disk read and one copy in memory. Only files with a
 * `ServedFile.identity` are cached. A replaced file has a new identity, so no client gets a mix of old and new chunks.
 */
export class ChunkCache {
  readonly #options: ChunkCacheOptions;
  readonly #kept: LRUCache<string, Kept>;
  #hits = 0;
  #misses = 0;

  constructor(options: ChunkCacheOptions) {
    this.#options = options;
    this.#kept = new LRUCache({ maxSize: Math.max(1, options.limitBytes) });
  }

  get keptBytes(): number {
    return this.#kept.calculatedSize;
  }

  get hits(): number {
    return this.#hits;
  }

  get misses(): number {
    return this.#misses;
  }

  /** Returns the chunk that starts at `index * chunkStepBytes`. The result is synchronous if the chunk is in memory. */
  chunk(file: ServedFile, index: number): PinnedBytes | Promise<PinnedBytes> {
    if (file.identity === undefined) return this.#read(file, index);
    const key = `${file.identity}/${index}`;
    const known = this.#kept.get(key);
    if (known === undefined) {
      this.#misses += 1;
      return this.#keep(key, file, index);
    }
    this.#hits += 1;
    // If the chunk is still being read, that read uses another transfer's file handle. If that read fails, read the
    // chunk again through this transfer's handle.
    return known.bytes instanceof Promise ? this.#orOwn(known.bytes, file, index) : known.bytes;
  }

  async #orOwn(reading: Promise<PinnedBytes>, file: ServedFile, index: number): Promise<PinnedBytes> {
    try {
      return await reading;
    } catch {
      return await this.#read(file, index);
    }
  }

  #keep(key: string, file: ServedFile, index: number): PinnedBytes | Promise<PinnedBytes> {
    const bytes = this.#read(file, index);
    const kept: Kept = { bytes };
    this.#kept.set(key, kept, { size: Math.max(1, this.#lengthOf(file, index)) });
    if (bytes instanceof Promise) void this.#settle(key, kept, bytes);
    return bytes;
  }

  async #settle(key: string, kept: Kept, reading: Promise<PinnedBytes>): Promise<void> {
    try {
      kept.bytes = await reading;
    } catch {
      // The caller gets the error too, and the next request reads the chunk again.
      if (this.#kept.peek(key) === kept) this.#kept.delete(key);
    }
  }

  #lengthOf(file: ServedFile, index: number): number {
    return Math.min(chunkStepBytes + this.#options.blockBytes, file.sizeBytes - index * chunkStepBytes);
  }

  #read(file: ServedFile, index: number): PinnedBytes | Promise<PinnedBytes> {
    const length = this.#lengthOf(file, index);
    const bytes = file.read(index * chunkStepBytes, length);
    return bytes instanceof Promise
      ? bytes.then((arrived) => wholeOf(arrived, length))
      : wholeOf(bytes, length);
  }
}

function wholeOf(bytes: Uint8Array, length: number): PinnedBytes {
  if (bytes.length !== length) throw new Error("the file was truncated during the transfer");
  return pinned(bytes);
}
