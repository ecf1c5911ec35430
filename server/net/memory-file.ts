import { closeSync, readSync, write } from "node:fs";
import { sharedLibc } from "./libc.ts";

const MFD_CLOEXEC = 1;
// mmap(2), madvise(2)
const PROT_NONE = 0;
const PROT_READ = 1;
const MAP_SHARED = 1;
const MAP_FIXED = 0x10;
const MADV_COLLAPSE = 25;

/** On amd64, and on arm64 with pages of 4 KiB. */
export const hugePageBytes = 2 * 1024 * 1024;

/**
 * A file that is nowhere but in memory (memfd_create(2)). The kernel sends from it without a copy and without ever waiting
 * for a disk, and nobody else can change it or make it shorter. Its memory is given back when it is closed.
 */
export class MemoryFile {
  readonly fd: number;

  private constructor(fd: number) {
    this.fd = fd;
  }

  /** Empty; undefined where there can be none: an old kernel, a sandbox, no descriptor left. */
  static make(): MemoryFile | undefined {
    const fd = sharedLibc().memfd_create(Buffer.from("provision\0"), MFD_CLOEXEC);
    return fd < 0 ? undefined : new MemoryFile(fd);
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      at += await new Promise<number>((resolve, reject) => {
        write(this.fd, bytes, at, bytes.length - at, position + at, (error, written) => {
          if (error === null) resolve(written);
          else reject(error);
        });
      });
    }
  }

  /**
   * Merges the `hugePageBytes` written at `position`, a multiple of that size, into one huge page: sendfile(2) does work for every
   * page. Takes as long as copying them. Does nothing if no huge page is free or the kernel is older than 6.1.
   */
  collapse(position: number): void {
    const libc = sharedLibc();
    const size = BigInt(hugePageBytes);
    // The address must be aligned too; a mapping of twice the size contains such an address.
    const room = libc.mmap(0n, 2n * size, PROT_NONE, MAP_SHARED, this.fd, 0n);
    if (room < 0n) return;
    const page = ((room + size - 1n) / size) * size;
    if (libc.mmap(page, size, PROT_READ, MAP_SHARED | MAP_FIXED, this.fd, BigInt(position)) === page)
      libc.madvise(page, size, MADV_COLLAPSE);
    libc.munmap(room, 2n * size);
  }

  /** A copy; what was never written is not given. No disk is read: this takes as long as a copy does. */
  read(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    return bytes.subarray(0, readSync(this.fd, bytes, 0, length, position));
  }

  close(): void {
    closeSync(this.fd);
  }
}
