import type { FileHandle } from "node:fs/promises";
import type { Clock } from "../../../base/lib/clock.ts";
import { BufferPool } from "./buffer-pool.ts";
import { CachedFile } from "./cached-file.ts";
import { type FileIdentity, type OpenFile, openRegular, streamedFile } from "./open-file.ts";

export type FileCacheLimits = {
  /** The memory for whole files. A file that does not fit is sent from the disk. */
  cacheBytes: number;
  /** A cached file is compared with the disk again after this time. */
  recheckMs: number;
  /** Whether files are cached in memory files, from which the kernel can send directly, if the system has them. */
  byKernel: boolean;
};

/** The buffers for files that are sent from the disk. When all are in use, further transfers wait. */
const streaming = { bufferBytes: 128 * 1024, limit: 512 };

/**
 * A file that changed within this time is not cached. It may still be being written, and with coarse timestamps its next
 * change could go unnoticed.
 */
const recentMs = 1000;

/** The system clock is needed only for a comparison with the times of files. */
type Clocks = Record<"monotonic" | "system", Clock>;

export type FileCacheCounters = { hits: number; misses: number; streamed: number; bytes: number };

/**
 * Caches whole boot files in memory. Each file is read once, however many clients request it. The least recently used
 * files are evicted first. A file counts against the limit until its last transfer has ended.
 */
export class FileCache {
  readonly #limits: FileCacheLimits;
  readonly #clocks: Clocks;
  readonly #pool = new BufferPool(streaming);
  /** The cached files by path, the least recently used first. */
  readonly #files = new Map<string, CachedFile>();
  readonly #refreshing = new Map<string, Promise<CachedFile | undefined>>();
  readonly #counters: FileCacheCounters = { hits: 0, misses: 0, streamed: 0, bytes: 0 };

  constructor(limits: FileCacheLimits, clocks: Clocks) {
    this.#limits = limits;
    this.#clocks = clocks;
  }

  counters(): FileCacheCounters {
    return { ...this.#counters };
  }

  /** @throws the system's error if the file is missing or unreadable, and AppError if it is not a regular file */
  async open(path: string): Promise<OpenFile> {
    const known = this.#files.get(path);
    if (known !== undefined && this.#clocks.monotonic.nowMs() - known.checkedAtMs < this.#limits.recheckMs)
      return this.#lend(path, known);
    let refreshing = this.#refreshing.get(path);
    if (refreshing === undefined) {
      refreshing = this.#refresh(path).finally(() => this.#refreshing.delete(path));
      this.#refreshing.set(path, refreshing);
    }
    const found = await refreshing;
    // The file was evicted and freed while this call waited.
    if (found?.detached === true && found.users === 0) return this.open(path);
    if (found !== undefined) return this.#lend(path, found);
    this.#counters.streamed += 1;
    const { handle, identity } = await openRegular(path);
    return streamedFile(handle, identity, this.#pool);
  }

  /** Returns the cache entry for the current content of a path, or undefined if that content cannot be cached. */
  async #refresh(path: string): Promise<CachedFile | undefined> {
    const { handle, identity } = await openRegular(path).catch((error: unknown) => {
      this.#detach(path);
      throw error;
    });
    const known = this.#files.get(path);
    if (known?.identity.stamp === identity.stamp) {
      known.checkedAtMs = this.#clocks.monotonic.nowMs();
      await handle.close();
      return known;
    }
    this.#detach(path);
    const isRecent = Math.abs(this.#clocks.system.nowMs() - identity.changedAtMs) < recentMs;
    if (isRecent || !this.#evictFor(identity.sizeBytes)) {
      await handle.close();
      return undefined;
    }
    return this.#read(path, handle, identity);
  }

  #read(path: string, handle: FileHandle, identity: FileIdentity): CachedFile {
    const file = new CachedFile(identity, this.#clocks.monotonic.nowMs(), this.#limits.byKernel);
    this.#counters.misses += 1;
    this.#counters.bytes += identity.sizeBytes;
    this.#files.set(path, file);
    file.users += 1;
    void this.#fill(path, handle, file);
    return file;
  }

  async #fill(path: string, handle: FileHandle, file: CachedFile): Promise<void> {
    const whole = await file.fill(handle);
    if (!whole && this.#files.get(path) === file) this.#detach(path);
    this.#release(file);
  }

  #lend(path: string, file: CachedFile): OpenFile {
    if (file.wasLent) this.#counters.hits += 1;
    file.wasLent = true;
    file.users += 1;
    if (!file.detached) {
      this.#files.delete(path);
      this.#files.set(path, file);
    }
    let open = true;
    return {
      ...file.identity,
      take: (offset, length) => file.take(offset, length),
      ...(file.kernel === undefined ? {} : { kernel: file.kernel }),
      close: () => {
        if (open) this.#release(file);
        open = false;
      },
    };
  }

  #release(file: CachedFile): void {
    file.users -= 1;
    if (file.users === 0 && file.detached) this.#free(file);
  }

  #free(file: CachedFile): void {
    this.#counters.bytes -= file.identity.sizeBytes;
    file.free();
  }

  #detach(path: string): void {
    const file = this.#files.get(path);
    if (file === undefined) return;
    this.#files.delete(path);
    file.detached = true;
    if (file.users === 0) this.#free(file);
  }

  /** Evicts unused files until `bytes` fit, and returns whether they do. Evicting a file in use would free no memory. */
  #evictFor(bytes: number): boolean {
    if (bytes > this.#limits.cacheBytes) return false;
    for (const [path, file] of this.#files) {
      if (this.#counters.bytes + bytes <= this.#limits.cacheBytes) return true;
      if (file.users === 0) this.#detach(path);
    }
    return this.#counters.bytes + bytes <= this.#limits.cacheBytes;
  }
}
