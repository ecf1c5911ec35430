import type { FileHandle } from "node:fs/promises";
import { type FileContent, fileContent } from "./file-content.ts";
import {
  type Chunk,
  closeQuietly,
  type FileIdentity,
  type KernelSource,
  requireUnchanged,
} from "./open-file.ts";

/** A whole file in memory. Transfers can use it while it is still being read from the disk. */
export class CachedFile {
  readonly identity: FileIdentity;
  /** The source from which the kernel can send directly, if there is one. */
  readonly kernel: KernelSource | undefined;
  /** The number of transfers that use the file, plus one while it is being read. */
  users = 0;
  wasLent = false;
  /** True if the file has left the cache. Its memory is freed when its last user ends. */
  detached = false;
  /** The monotonic time at which the file was last compared with the disk. */
  checkedAtMs: number;
  readonly #content: FileContent;
  #readBytes = 0;
  #complete = false;
  #failure: { error: unknown } | undefined;
  #waiting: (() => void)[] = [];

  constructor(identity: FileIdentity, checkedAtMs: number, byKernel: boolean) {
    this.identity = identity;
    this.checkedAtMs = checkedAtMs;
    this.#content = fileContent(identity.sizeBytes, byKernel);
    const { descriptor } = this.#content;
    this.kernel = descriptor === undefined ? undefined : { descriptor, readyBytes: () => this.#readyBytes() };
  }

  /**
   * Reads the whole file, closes the handle, and returns whether that succeeded. Never rejects: `take` reports errors.
   */
  async fill(handle: FileHandle): Promise<boolean> {
    try {
      await this.#content.fill(handle, (bytes) => {
        this.#readBytes = bytes;
        this.#wake();
      });
      await requireUnchanged(handle, this.identity);
      this.#complete = true;
    } catch (error) {
      this.#failure = { error };
    }
    this.#wake();
    await closeQuietly(handle);
    return this.#complete;
  }

  /** Implements `OpenFile.take`. */
  take(offset: number, length: number): Chunk | Promise<Chunk> {
    const ready = this.#readyBytes();
    if (this.#failure !== undefined) return Promise.reject(this.#failure.error);
    if (offset < ready) return this.#content.chunk(offset, Math.min(length, ready - offset));
    return new Promise<void>((resolve) => this.#waiting.push(resolve)).then(() => this.take(offset, length));
  }

  /** Frees the memory. The file must have no users. */
  free(): void {
    this.#content.free();
  }

  /** Returns how many bytes may be sent. The last byte is held back until the file is known to be unchanged. */
  #readyBytes(): number {
    return this.#complete ? this.identity.sizeBytes : Math.min(this.#readBytes, this.identity.sizeBytes - 1);
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}
