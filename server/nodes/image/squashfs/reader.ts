import { createHash } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { setImmediate as turn } from "node:timers/promises";
import { crc32 } from "node:zlib";
import { AppError } from "../../../base/lib/errors.ts";
import {
  codecOf,
  extended,
  type Extent,
  field,
  type Fragment,
  inodeTypes,
  noIndex,
  plainDataBlock,
  plainTableBlock,
  storedBytes,
  superblockBytes,
} from "./format.ts";

/** Maps the SHA-256 of a file's contents to their location. */
export type Extents = Map<string, Extent>;

/** What a squashfs contains. `fragmentBytes` has the uncompressed size of each fragment. */
export type Contents = { reader: SquashfsReader; extents: Extents; fragmentBytes: Map<Fragment, number> };

/** Reads the data of the files in a squashfs, without their names. */
export class SquashfsReader {
  readonly #file: string;
  readonly #descriptor: number;
  /** The format allows no larger block. */
  readonly #stored = Buffer.allocUnsafeSlow(1024 * 1024);
  /** Maps the position of each block of data to its checksum at the first reading. */
  readonly #checksums = new Map<number, number>();
  #superblock: Buffer | undefined;
  #lastFragment: { fragment: Fragment; bytes: Buffer } | undefined;

  constructor(file: string) {
    this.#file = file;
    this.#descriptor = openSync(file, "r");
  }

  [Symbol.dispose](): void {
    closeSync(this.#descriptor);
  }

  get superblock(): Buffer {
    return (this.#superblock ??= this.#read(0, superblockBytes));
  }

  get blockBytes(): number {
    return this.superblock.readUInt32LE(field.blockBytes);
  }

  /**
   * Returns a block of data as it is stored, which is valid until the next call.
   * @throws AppError if it differs from what `contents` has read, because a new hash tree would hide that damage
   */
  storedBlock(position: number, length: number): Buffer {
    const stored = this.#read(position, storedBytes(length), this.#stored);
    const checksum = crc32(stored);
    if (this.#checksums.getOrInsert(position, checksum) === checksum) return stored;
    throw new AppError("conflict", `${this.#file} changed while it was read`, {
      hint: "run the build again",
    });
  }

  /** Fills `buffer` from its start, and returns that part of it. */
  #read(position: number, length: number, buffer: Buffer = Buffer.allocUnsafe(length)): Buffer {
    const bytes = buffer.subarray(0, length);
    if (readSync(this.#descriptor, bytes, 0, length, position) === length) return bytes;
    throw new AppError("invalid", `${this.#file} is truncated`);
  }

  /** Decompresses all files, and lets other work run meanwhile. */
  async contents(signal: AbortSignal): Promise<Contents> {
    const contents: Contents = { reader: this, extents: new Map(), fragmentBytes: new Map() };
    let pieces = 0;
    for (const extent of this.#extents()) {
      const hash = createHash("sha256");
      for (const piece of this.#pieces(extent)) {
        hash.update(piece);
        if ((pieces += 1) % 100 === 0) await turn();
        signal.throwIfAborted();
      }
      contents.extents.getOrInsert(hash.digest("hex"), extent);
      const fragment = extent.tail?.fragment;
      if (fragment !== undefined) contents.fragmentBytes.set(fragment, this.#contentsOf(fragment).length);
    }
    return contents;
  }

  /** Returns the extent of each regular file, in an order in which every fragment is read only once. */
  #extents(): Extent[] {
    const fragments = this.#fragments();
    const table = this.#table(this.#position(field.inodeTable), this.#position(field.directoryTable));
    let at = 0;
    const next = (bytes: 2 | 4): number => table.readUIntLE((at += bytes) - bytes, bytes);
    const nextLong = (): number => next(4) + next(4) * 2 ** 32;
    const skip = (bytes: number): void => void (at += bytes);
    const extents: Extent[] = [];
    const addFile = (file: Omit<Extent, "blocks" | "tail">, index: number, offset: number): void => {
      const fragment = fragments[index];
      const count = (index === noIndex ? Math.ceil : Math.floor)(file.bytes / this.blockBytes);
      const blocks = Array.from({ length: count }, () => next(4));
      extents.push({ ...file, blocks, tail: fragment && { fragment, offset } });
    };
    for (let left = this.superblock.readUInt32LE(field.inodes); left > 0; left -= 1) {
      const number = next(2);
      const isExtended = number > extended;
      const type = isExtended ? number - extended : number;
      skip(14);
      if (type === inodeTypes.file && isExtended) {
        const [start, bytes, holeBytes] = [nextLong(), nextLong(), nextLong()];
        skip(4);
        const [index, offset] = [next(4), next(4)];
        skip(4);
        addFile({ start, bytes, holeBytes }, index, offset);
      } else if (type === inodeTypes.file) {
        const [start, index, offset, bytes] = [next(4), next(4), next(4), next(4)];
        addFile({ start, bytes, holeBytes: 0 }, index, offset);
      } else if (type === inodeTypes.directory) {
        skip(16);
        const indexEntries = isExtended ? next(2) : 0;
        if (isExtended) skip(6);
        for (let entry = 0; entry < indexEntries; entry += 1) {
          skip(8);
          skip(next(4) + 1);
        }
      } else {
        skip(4);
        if (type === inodeTypes.symlink) skip(next(4));
        if (type === inodeTypes.blockDevice || type === inodeTypes.characterDevice) skip(4);
        if (isExtended) skip(4);
      }
    }
    const orderOf = ({ tail, start }: Extent): number => tail?.fragment.start ?? start;
    return extents.sort((left, right) => orderOf(left) - orderOf(right));
  }

  /** Yields a file's contents in pieces, each of which is valid until the next one. */
  *#pieces({ bytes, start, blocks, tail }: Extent): Generator<Buffer> {
    let [position, left] = [start, bytes];
    for (const length of blocks) {
      const block =
        length === 0 ? Buffer.alloc(Math.min(left, this.blockBytes)) : this.#block(position, length);
      yield block;
      position += storedBytes(length);
      left -= block.length;
    }
    if (tail !== undefined) yield this.#contentsOf(tail.fragment).subarray(tail.offset, tail.offset + left);
  }

  #contentsOf(fragment: Fragment): Buffer {
    if (this.#lastFragment?.fragment !== fragment)
      this.#lastFragment = { fragment, bytes: Buffer.from(this.#block(fragment.start, fragment.length)) };
    return this.#lastFragment.bytes;
  }

  #block(position: number, length: number): Buffer {
    const stored = this.storedBlock(position, length);
    return (length & plainDataBlock) === 0 ? codecOf(this.superblock).decompress(stored) : stored;
  }

  #position(offset: number): number {
    return Number(this.superblock.readBigUInt64LE(offset));
  }

  #fragments(): Fragment[] {
    const length = this.superblock.readUInt32LE(field.fragments);
    if (length === 0) return [];
    // The superblock points at the list of the table's blocks, which follows them.
    const list = this.#position(field.fragmentTable);
    const table = this.#table(Number(this.#read(list, 8).readBigUInt64LE()), list);
    return Array.from({ length }, (_, index) => ({
      start: Number(table.readBigUInt64LE(16 * index)),
      length: table.readUInt32LE(16 * index + 8),
    }));
  }

  #table(start: number, end: number): Buffer {
    const blocks: Buffer[] = [];
    for (let at = start; at < end;) {
      const length = this.#read(at, 2).readUInt16LE();
      const stored = this.#read(at + 2, length & ~plainTableBlock);
      blocks.push((length & plainTableBlock) === 0 ? codecOf(this.superblock).decompress(stored) : stored);
      at += 2 + stored.length;
    }
    return Buffer.concat(blocks);
  }
}
