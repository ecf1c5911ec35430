import { closeSync, ftruncateSync, linkSync, mkdirSync, openSync, writeFileSync, writeSync } from "node:fs";
import path from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import { scratchDirectory } from "../../../../common/remove-tree.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { verityBlockBytes } from "../../../state/model/root-verity.ts";
import { type Extent, field, type Fragment, gzipId, inodeTypes, superblockBytes, zstdId } from "./format.ts";
import { encodeMetadata, type Inode, inodesOf } from "./metadata.ts";
import { blockBytes, packSquashfs, type SquashfsJob } from "./pack.ts";
import { type Contents, type Extents, SquashfsReader } from "./reader.ts";

// Packs a tree with the compressed blocks of an earlier squashfs. mksquashfs compresses the contents that this lacks.

/** Maps the SHA-256 of a file's contents to a file of the tree that has them. */
type Wanted = ReadonlyMap<string, Inode>;

/** Returns true if a squashfs has the compression and the block size that `packSquashfs` would use. */
export function hasUsableBlocks(earlier: SquashfsReader, { zstd }: Pick<SquashfsJob, "zstd">): boolean {
  const compressor = earlier.superblock.readUInt16LE(field.compressor);
  return compressor === (zstd ? zstdId : gzipId) && earlier.blockBytes === blockBytes;
}

/** Writes a squashfs with the same files as `packSquashfs`. `digests` has the SHA-256 of each regular file by its relative path. */
export async function repackSquashfs(
  job: SquashfsJob,
  earlier: Contents,
  digests: ReadonlyMap<string, string>,
): Promise<void> {
  const { root, epochSeconds, signal } = job;
  const inodes = inodesOf(root);
  const digestOf = ({ name }: Inode): string => digests.get(name) ?? missing(name);
  const files = inodes.filter(({ type, stat }) => type === inodeTypes.file && stat.size > 0n);
  const wanted: Wanted = new Map(files.map((inode) => [digestOf(inode), inode]));
  using output = new DataWriter(job.file);
  await output.copy(earlier.reader, usableExtents(earlier, wanted), signal);

  // The files of a boot share their fragments only with each other.
  const first = new Set(job.first.flatMap((name) => digests.get(name) ?? []));
  for (const group of [first, wanted.keys()]) {
    const lacking = [...group].flatMap((digest) =>
      output.extents.has(digest) ? [] : (wanted.get(digest) ?? []),
    );
    if (lacking.length === 0) continue;
    using scratch = scratchDirectory(`${job.file}.`);
    using added = new SquashfsReader(await packFiles(job, lacking, scratch.path));
    await output.copy(added, (await added.contents(signal)).extents, signal);
  }

  const empty: Extent = { bytes: 0, start: 0, blocks: [], holeBytes: 0, tail: undefined };
  const extentOf = (inode: Inode): Extent =>
    inode.stat.size === 0n ? empty : (output.extents.get(digestOf(inode)) ?? missing(inode.name));
  const { fragments, end: dataEnd } = output;
  output.finish(
    encodeMetadata({
      root,
      inodes,
      extentOf,
      fragments,
      dataEnd,
      model: earlier.reader.superblock,
      epochSeconds,
    }),
  );
}

function missing(name: string): never {
  throw new AppError("conflict", `/${name} changed while the root file was written`, {
    hint: "run the build again",
  });
}

/** Returns the wanted contents, except those that share a fragment with other bytes: a removed file must not stay readable. */
function usableExtents({ extents, fragmentBytes }: Contents, wanted: Wanted): Extents {
  const found = [...extents].filter(([digest]) => wanted.has(digest));
  const mixed = new Set<Fragment | undefined>();
  for (const [fragment, files] of Map.groupBy(found, ([, { tail }]) => tail?.fragment)) {
    // Files with equal ends can share an offset.
    const tails = new Map(files.map(([, { tail, bytes }]) => [tail?.offset, bytes % blockBytes]));
    const wantedBytes = tails.values().reduce((sum, bytes) => sum + bytes);
    if (fragment !== undefined && wantedBytes !== fragmentBytes.get(fragment)) mixed.add(fragment);
  }
  return new Map(found.filter(([, { tail }]) => !mixed.has(tail?.fragment)));
}

/** Packs files of the tree in the given order, and returns the path of that squashfs in `directory`. */
async function packFiles(job: SquashfsJob, files: readonly Inode[], directory: string): Promise<string> {
  const [root, file] = [path.join(directory, "files"), path.join(directory, "squashfs")];
  mkdirSync(root);
  for (const [index, { name }] of files.entries())
    linkSync(path.join(job.root, name), path.join(root, String(index).padStart(10, "0")));
  await packSquashfs({ ...job, root, file, first: [] });
  return file;
}

/** Writes a squashfs from its start to its end, and the superblock last. */
class DataWriter {
  readonly extents: Extents = new Map();
  readonly fragments: Fragment[] = [];
  end = 0;
  readonly #descriptor: number;

  constructor(file: string) {
    this.#descriptor = openSync(file, "wx", 0o644);
    this.#append(Buffer.alloc(superblockBytes));
  }

  [Symbol.dispose](): void {
    closeSync(this.#descriptor);
  }

  /** Copies compressed blocks, and records their new locations. */
  async copy(source: SquashfsReader, extents: Extents, signal: AbortSignal): Promise<void> {
    const copies = new Map<Fragment, Fragment>();
    const copyFragment = ({ start, length }: Fragment): Fragment => {
      const copy = { start: this.#copyBlocks(source, start, [length]), length };
      this.fragments.push(copy);
      return copy;
    };
    for (const [digest, extent] of extents) {
      const start = this.#copyBlocks(source, extent.start, extent.blocks);
      const tail = extent.tail && {
        fragment: copies.getOrInsertComputed(extent.tail.fragment, copyFragment),
        offset: extent.tail.offset,
      };
      this.extents.set(digest, { ...extent, start, tail });
      if (this.extents.size % 100 === 0) await turn(undefined, { signal });
    }
  }

  finish({ superblock, tables }: { superblock: Buffer; tables: Buffer }): void {
    this.#append(tables);
    ftruncateSync(this.#descriptor, verityBlockBytes * Math.ceil(this.end / verityBlockBytes));
    writeSync(this.#descriptor, superblock, 0, superblock.length, 0);
  }

  /** Returns the position of the copy. */
  #copyBlocks(source: SquashfsReader, start: number, lengths: readonly number[]): number {
    const copy = this.end;
    for (const length of lengths)
      if (length !== 0) this.#append(source.storedBlock(start + this.end - copy, length));
    return copy;
  }

  #append(bytes: Buffer): void {
    writeFileSync(this.#descriptor, bytes);
    this.end += bytes.length;
  }
}
