// A snapshot in etcd consists of the database file and the leases, each compressed, encrypted and cut into parts.
import { randomBytes } from "node:crypto";
import { createReadStream, createWriteStream } from "node:fs";
import { Readable } from "node:stream";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { constants, createZstdCompress, createZstdDecompress } from "node:zlib";
import { inBatches } from "../base/lib/slices.ts";
import type { Lease } from "../state/model/node.ts";
import type { Cipher } from "./cipher.ts";
import { below, type Entry, type EtcdClient, type Operation } from "./etcd-client.ts";
import { keys, numbered, valueBytes } from "./keys.ts";
import type { Term } from "./term.ts";

export type Snapshot = {
  id: string;
  /** Changes when the log cannot lead from the previous snapshot to this one: after a migration or a restore. */
  epoch: string;
  /** The IDs of the source markers that have taken effect. */
  markers: readonly string[];
  /** The first log entry that the snapshot may lack. */
  from: number;
  parts: { database: number; leases: number };
  /** The compressed size. */
  bytes: number;
};

export type Storage = { etcd: EtcdClient; cipher: Cipher };

/** Reports that the data which this head was reading has been replaced, so that it must start again. */
export class OutdatedError extends Error {
  override readonly name = "OutdatedError";
}

/** The history repeats a group's files for each change, and only a window of 64 MiB finds those copies. Every release can read it. */
const compression = {
  chunkSize: valueBytes,
  params: { [constants.ZSTD_c_enableLongDistanceMatching]: 1, [constants.ZSTD_c_windowLog]: 26 },
};

type Kind = keyof Snapshot["parts"];

function partKey(id: string, kind: Kind, index: number): string {
  return numbered(`${keys.snapshotParts}${id}/${kind}/`, index);
}

export function parseSnapshot(entries: readonly Entry[] = []): Snapshot | undefined {
  return entries[0] && (JSON.parse(entries[0].value.toString()) as Snapshot);
}

/** Stores the parts of a snapshot. They are unused until `replaceSnapshot` is committed. */
export async function uploadSnapshot(
  term: Term,
  cipher: Cipher,
  content: { databaseFile: string; leases: readonly Lease[] },
): Promise<Pick<Snapshot, "id" | "parts" | "bytes">> {
  const id = randomBytes(8).toString("hex");
  const parts = { database: 0, leases: 0 };
  let bytes = 0;
  const upload = (kind: Kind, source: Readable): Promise<void> =>
    pipeline(source, createZstdCompress(compression), async (chunks: AsyncIterable<Buffer>) => {
      for await (const chunk of chunks) {
        for (let at = 0; at < chunk.length; at += valueBytes) {
          const key = partKey(id, kind, parts[kind]++);
          await term.commit([{ put: key, value: cipher.encrypt(key, chunk.subarray(at, at + valueBytes)) }]);
        }
        bytes += chunk.length;
      }
    });
  await upload("database", createReadStream(content.databaseFile, { highWaterMark: 4 * valueBytes }));
  await upload("leases", Readable.from(jsonInPieces(content.leases)));
  return { id, parts, bytes };
}

/** Yields the JSON of a long list in pieces, so that encoding it does not block the event loop. */
function* jsonInPieces(items: readonly unknown[]): Generator<string> {
  let separator = "";
  yield "[";
  for (const batch of inBatches(items, 1000)) {
    yield separator + JSON.stringify(batch).slice(1, -1);
    separator = ",";
  }
  yield "]";
}

/** Returns the operations that make a snapshot the current one, and delete all others and the log before `keepFrom`. */
export function replaceSnapshot(snapshot: Snapshot, keepFrom: number): Operation[] {
  const all = below(keys.snapshotParts);
  const own = below(`${keys.snapshotParts}${snapshot.id}/`);
  return [
    { put: keys.snapshot, value: JSON.stringify(snapshot) },
    { delete: { key: all.key, end: own.key } },
    { delete: { key: own.end, end: all.end } },
    { delete: { key: keys.log, end: numbered(keys.log, keepFrom) } },
  ];
}

export async function downloadDatabase(
  storage: Storage,
  snapshot: Snapshot,
  file: string,
  signal: AbortSignal,
): Promise<void> {
  const parts = partsOf(storage, snapshot, "database", signal);
  await pipeline(parts, createZstdDecompress(), createWriteStream(file, { mode: 0o600 }));
}

export async function downloadLeases(
  storage: Storage,
  snapshot: Snapshot,
  signal: AbortSignal,
): Promise<Lease[]> {
  return (await pipeline(
    partsOf(storage, snapshot, "leases", signal),
    createZstdDecompress(),
    json,
  )) as Lease[];
}

async function* partsOf(
  { etcd, cipher }: Storage,
  { id, parts }: Snapshot,
  kind: Kind,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  for (let index = 0; index < parts[kind]; index++) {
    const [part] = await etcd.get({ key: partKey(id, kind, index) }, signal);
    if (part === undefined) throw new OutdatedError("a part of the snapshot is missing");
    yield cipher.decrypt(part.key, part.value);
  }
}
