import { closeSync, fchmodSync, ftruncateSync, openSync, writeSync } from "node:fs";
import { DiskSync, type DiskSyncOptions } from "../disk-sync.ts";

const zeros = Buffer.alloc(65_536);

/**
 * A new file that is only added to. Behind what it holds may lie room: zeros that are on the disk already. An addition that
 * fits changes no more than the blocks it is written to, so that forcing it to the disk need not wait for the journal of
 * the file system, as it must where a file grows.
 */
export class AppendFile {
  readonly path: string;
  readonly #fd: number;
  readonly #disk: DiskSync;
  /** Bytes of content, and of the whole file. */
  #end = 0;
  #size = 0;

  /** What was there under that name is gone. Only its owner may read the new one. */
  constructor(path: string, disk?: DiskSyncOptions) {
    this.path = path;
    this.#fd = openSync(path, "w", 0o600);
    try {
      fchmodSync(this.#fd, 0o600);
      this.#disk = new DiskSync(path, disk);
    } catch (error) {
      closeSync(this.#fd);
      throw error;
    }
  }

  /** Bytes that fit without the file growing. */
  get room(): number {
    return this.#size - this.#end;
  }

  get length(): number {
    return this.#end;
  }

  /** All of it or nothing; not yet on the disk. @throws what the disk says, that it is full above all. */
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

  /** 64 KiB more of it. @throws as `add` does */
  addRoom(): void {
    this.#write(zeros, this.#size);
    this.#size += zeros.length;
  }

  /** Resolves when all that was added is on the disk. @throws AppError("unavailable") */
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
