import { closeSync, fchmodSync, ftruncateSync, openSync, writeSync } from "node:fs";
import { DiskSync, type Flush } from "../disk-sync.ts";

const zeros = Buffer.alloc(65_536);

/**
 * A new, append-only file that can preallocate space by writing zeros. An append into that space is faster to flush, because the file size
 * does not change and so the file system's journal is not involved.
 */
export class AppendFile {
  readonly path: string;
  readonly #fd: number;
  readonly #disk: DiskSync;
  /** `#end` is the length of the content. `#size` also includes the preallocated space. */
  #end = 0;
  #size = 0;

  /** Creates the file, or truncates an existing one. Only the owner can read it. */
  constructor(path: string, flush?: Flush) {
    this.path = path;
    this.#fd = openSync(path, "w", 0o600);
    try {
      fchmodSync(this.#fd, 0o600);
      this.#disk = new DiskSync(path, flush);
    } catch (error) {
      closeSync(this.#fd);
      throw error;
    }
  }

  /** Number of bytes that can be appended without growing the file. */
  get room(): number {
    return this.#size - this.#end;
  }

  get length(): number {
    return this.#end;
  }

  /** Appends all of the bytes or none, without flushing. @throws the file system's error, usually ENOSPC */
  add(bytes: Uint8Array): void {
    try {
      this.#write(bytes, this.#end);
    } catch (error) {
      ftruncateSync(this.#fd, this.#end);
      this.#size = this.#end;
      throw error;
    }
    this.#end += bytes.length;
    this.#size = Math.max(this.#size, this.#end);
  }

  /** Preallocates another 64 KiB. @throws the same errors as `add` */
  addRoom(): void {
    this.#write(zeros, this.#size);
    this.#size += zeros.length;
  }

  /** Resolves when all appended data is on disk. @throws AppError("unavailable") */
  async sync(): Promise<void> {
    await this.#disk.sync();
  }

  async close(): Promise<void> {
    await this.#disk.close();
    closeSync(this.#fd);
  }

  #write(bytes: Uint8Array, position: number): void {
    for (let written = 0; written < bytes.length;) {
      written += writeSync(this.#fd, bytes, written, bytes.length - written, position + written);
    }
  }
}
