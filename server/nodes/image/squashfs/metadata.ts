import { type BigIntStats, constants, lstatSync, readdirSync, readlinkSync } from "node:fs";
import { attributesOf } from "../file-attributes.ts";
import {
  type Codec,
  codecOf,
  extended,
  type Extent,
  field,
  type Fragment,
  inodeTypes,
  noIndex,
  tableBlockBytes,
} from "./format.ts";
import { leftOut } from "./pack.ts";
import { encoded, type Field, type Reference, referenceField, Table } from "./table.ts";

// Writes everything of a squashfs but the data of its files (Documentation/filesystems/squashfs.rst of Linux).

export type Inode = {
  number: number;
  /** The first of its paths, relative to the tree. */
  name: string;
  stat: BigIntStats;
  type: number;
  links: number;
  /** A directory's entries, in the order of their bytes. */
  entries: { name: Buffer; inode: Inode }[];
};

const typesByMode = new Map<number, number>([
  [constants.S_IFDIR, inodeTypes.directory],
  [constants.S_IFREG, inodeTypes.file],
  [constants.S_IFLNK, inodeTypes.symlink],
  [constants.S_IFBLK, inodeTypes.blockDevice],
  [constants.S_IFCHR, inodeTypes.characterDevice],
  [constants.S_IFIFO, inodeTypes.fifo],
]);

/** Returns the inodes of a tree without `leftOut`, in the order of their numbers. The root is the first. */
export function inodesOf(root: string): [Inode, ...Inode[]] {
  const inodes = new Map<bigint, Inode>();
  const visit = (name: string): Inode => {
    const stat = lstatSync(`${root}/${name}`, { bigint: true });
    const type = typesByMode.get(Number(stat.mode) & constants.S_IFMT) ?? inodeTypes.socket;
    const key = (stat.dev << 64n) | stat.ino;
    const inode = inodes.get(key) ?? { number: inodes.size + 1, name, stat, type, links: 0, entries: [] };
    inodes.set(key, inode);
    inode.links += 1;
    if (type !== inodeTypes.directory) return inode;
    const prefix = name === "" ? "" : `${name}/`;
    inode.entries = readdirSync(`${root}/${name}`, "buffer")
      .filter((entry) => !leftOut.includes(prefix + entry.toString()))
      .sort((left, right) => left.compare(right))
      .map((entry) => ({ name: entry, inode: visit(prefix + entry.toString()) }));
    inode.links += 1 + inode.entries.filter((entry) => entry.inode.type === inodeTypes.directory).length;
    return inode;
  };
  return [visit(""), ...inodes.values().drop(1)];
}

/** The contents that the tables describe. All positions are those in the new file. */
export type Layout = {
  root: string;
  inodes: readonly [Inode, ...Inode[]];
  extentOf: (inode: Inode) => Extent;
  fragments: readonly Fragment[];
  /** The position after the data, where the tables start. */
  dataEnd: number;
  /** The superblock of a squashfs with the same compression and block size. */
  model: Buffer;
  epochSeconds: number;
};

/** These flags of the superblock mean that duplicates are stored once, and that there is an export table. */
const flags = 0x40 | 0x80;

/** Returns the superblock, and the tables that follow the data. The kernel requires their order. */
export function encodeMetadata(layout: Layout): { superblock: Buffer; tables: Buffer } {
  const { inodes, fragments, dataEnd, model, epochSeconds } = layout;
  const codec = codecOf(model);
  const writer = new InodeWriter(layout, codec);
  // By convention, the parent of the root has the first unused number.
  const rootInode = writer.write(inodes[0], inodes.length + 1);
  const superblock = Buffer.from(model);
  const parts: Buffer[] = [];
  let end = dataEnd;
  const append = (bytes: Buffer): number => {
    parts.push(bytes);
    return (end += bytes.length) - bytes.length;
  };
  /** Returns the position of the list of the table's blocks, which starts with `header`. */
  const appendListed = (rows: readonly Field[][], header: readonly Field[] = []): number => {
    const table = new Table(codec);
    table.add(encoded(rows.flat()));
    const { bytes, starts } = table.finish();
    const first = append(bytes);
    return append(encoded([...header, ...starts.map((start): Field => [8, first + start])]));
  };
  const set = (offset: number, value: Field): void => void encoded([value]).copy(superblock, offset);

  set(field.inodeTable, [8, append(writer.inodes.finish().bytes)]);
  set(field.directoryTable, [8, append(writer.directories.finish().bytes)]);
  set(field.fragmentTable, [
    8,
    appendListed(
      fragments.map(({ start, length }) => [
        [8, start],
        [8, length],
      ]),
    ),
  ]);
  set(field.exportTable, [8, appendListed(inodes.map((inode) => [referenceField(writer.write(inode, 0))]))]);
  set(field.idTable, [8, appendListed([...writer.ids.keys()].map((id) => [[4, id]]))]);
  const sets = writer.attributeSets;
  if (sets.length === 0) superblock.fill(0xff, field.attributeTable, field.attributeTable + 8);
  else {
    const values = append(writer.attributes.finish().bytes);
    set(field.attributeTable, [
      8,
      appendListed(sets, [
        [8, values],
        [8, sets.length],
      ]),
    ]);
  }
  set(field.inodes, [4, inodes.length]);
  set(field.time, [4, epochSeconds]);
  set(field.fragments, [4, fragments.length]);
  set(field.flags, [2, flags]);
  set(field.ids, [2, writer.ids.size]);
  set(field.rootInode, referenceField(rootInode));
  set(field.usedBytes, [8, end]);
  return { superblock, tables: Buffer.concat(parts) };
}

/** The format has only these namespaces, so it cannot store ACLs. */
const attributePrefixes = ["user.", "trusted.", "security."];

/** The entries of a directory come in runs of at most this many, whose inodes start in one block. */
const longestRun = 256;

type Run = { first: Buffer; block: number; number: number; bytes: number; entries: Buffer[] };

/** Fills the tables that depend on the inodes. It writes every inode in its extended form. */
class InodeWriter {
  readonly inodes: Table;
  readonly directories: Table;
  readonly attributes: Table;
  readonly attributeSets: Field[][] = [];
  /** Maps each user and group ID to its index. */
  readonly ids = new Map<number, number>();
  readonly #layout: Layout;
  readonly #written = new Map<Inode, Reference>();
  readonly #setIndexes = new Map<string, number>();
  readonly #fragmentIndexes: Map<Fragment | undefined, number>;

  constructor(layout: Layout, codec: Codec) {
    this.#layout = layout;
    [this.inodes, this.directories, this.attributes] = [new Table(codec), new Table(codec), new Table(codec)];
    this.#fragmentIndexes = new Map(layout.fragments.map((fragment, index) => [fragment, index]));
  }

  /** Writes an inode after everything below it, unless it has been written, and returns its position. */
  write(inode: Inode, parentNumber: number): Reference {
    const known = this.#written.get(inode);
    if (known !== undefined) return known;
    const { stat } = inode;
    const body = this.#body(inode, parentNumber);
    const reference = this.inodes.end;
    const header = encoded([
      [2, inode.type + extended],
      [2, Number(stat.mode) & 0o7777],
      [2, this.ids.getOrInsert(Number(stat.uid), this.ids.size)],
      [2, this.ids.getOrInsert(Number(stat.gid), this.ids.size)],
      [4, Math.floor(Number(stat.mtimeMs) / 1000) >>> 0],
      [4, inode.number],
    ]);
    this.inodes.add(header, ...body);
    this.#written.set(inode, reference);
    return reference;
  }

  #body(inode: Inode, parentNumber: number): Buffer[] {
    const place = `${this.#layout.root}/${inode.name}`;
    const links: Field = [4, inode.links];
    const attributes: Field = [4, this.#attributeIndex(place)];
    switch (inode.type) {
      case inodeTypes.directory: {
        const { start, bytes, index } = this.#writeEntries(inode);
        // The size counts three bytes for "." and "..".
        const fields: Field[] = [links, [4, bytes + 3], [4, start.block], [4, parentNumber]];
        return [encoded([...fields, [2, index.length], [2, start.offset], attributes]), Buffer.concat(index)];
      }
      case inodeTypes.file: {
        const { start, bytes, holeBytes, blocks, tail } = this.#layout.extentOf(inode);
        const fragment = this.#fragmentIndexes.get(tail?.fragment) ?? noIndex;
        return [
          encoded([
            [8, start],
            [8, bytes],
            [8, holeBytes],
            links,
            [4, fragment],
            [4, tail?.offset ?? 0],
            attributes,
          ]),
          encoded(blocks.map((length) => [4, length])),
        ];
      }
      case inodeTypes.symlink: {
        const target = readlinkSync(place, "buffer");
        return [encoded([links, [4, target.length]]), target, encoded([attributes])];
      }
      case inodeTypes.blockDevice:
      case inodeTypes.characterDevice:
        return [encoded([links, [4, Number(inode.stat.rdev)], attributes])];
      default:
        return [encoded([links, attributes])];
    }
  }

  /** Returns the position and size of a directory's entries, and the index that lets the kernel skip blocks of a long list. */
  #writeEntries(directory: Inode): { start: Reference; bytes: number; index: Buffer[] } {
    const runs: Run[] = [];
    for (const { name, inode } of directory.entries) {
      const { block, offset } = this.write(inode, directory.number);
      let run = runs.at(-1);
      const distance = inode.number - (run?.number ?? 0);
      const isFull = run?.entries.length === longestRun || (run?.bytes ?? 0) > tableBlockBytes / 2;
      if (run?.block !== block || isFull || Math.abs(distance) > 0x7fff)
        runs.push((run = { first: name, block, number: inode.number, bytes: 0, entries: [] }));
      const fields: Field[] = [
        [2, offset],
        [2, (inode.number - run.number) & 0xffff],
        [2, inode.type],
        [2, name.length - 1],
      ];
      run.entries.push(Buffer.concat([encoded(fields), name]));
      run.bytes += 8 + name.length;
    }
    const start = this.directories.end;
    const index: Buffer[] = [];
    let [bytes, indexedBlock] = [0, start.block];
    for (const run of runs) {
      const { block } = this.directories.end;
      if (block !== indexedBlock)
        index.push(
          Buffer.concat([
            encoded([
              [4, bytes],
              [4, block],
              [4, run.first.length - 1],
            ]),
            run.first,
          ]),
        );
      indexedBlock = block;
      this.directories.add(
        encoded([
          [4, run.entries.length - 1],
          [4, run.block],
          [4, run.number],
        ]),
        ...run.entries,
      );
      bytes += 12 + run.bytes;
    }
    return { start, bytes, index };
  }

  #attributeIndex(place: string): number {
    const rows = attributesOf(place).flatMap(([name, value]) => {
      const type = attributePrefixes.findIndex((prefix) => name.startsWith(prefix));
      if (type === -1) return [];
      const key = Buffer.from(name.slice(name.indexOf(".") + 1), "latin1");
      const stored = Buffer.concat([
        encoded([
          [2, type],
          [2, key.length],
        ]),
        key,
        encoded([[4, value.length]]),
        value,
      ]);
      return { stored, listedBytes: name.length + 1 + value.length };
    });
    if (rows.length === 0) return noIndex;
    const bytes = Buffer.concat(rows.map(({ stored }) => stored));
    return this.#setIndexes.getOrInsertComputed(bytes.toString("latin1"), () => {
      const listedBytes = rows.reduce((sum, row) => sum + row.listedBytes, 0);
      this.attributeSets.push([referenceField(this.attributes.end), [4, rows.length], [4, listedBytes]]);
      this.attributes.add(bytes);
      return this.attributeSets.length - 1;
    });
  }
}
