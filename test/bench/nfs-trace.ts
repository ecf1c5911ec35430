import { posix } from "node:path";
import { isWithin } from "../../common/paths.ts";
import type { RpcExchange } from "./nfs-capture.ts";
import { type Compound, op, type Operation, readCompound } from "./nfs-compounds.ts";

/**
 * The requests of one boot, for nfs-load.c. `bytes` has a record for each: the status of the real reply, the bytes that it read, a number
 * for its file, and an NFSv4.0 COMPOUND with its length.
 */
export type Trace = { bytes: Buffer; requests: number; reads: readonly FileRead[] };

export type FileRead = { path: string; offset: number; bytes: number };
export type ReadTotals = { requests: number; bytes: number };

/** A file that the node has found. `parent` is the handle of its directory. */
type Found = { path: string; parent?: Buffer | undefined; name?: Buffer };

/** The statuses that a replay as root gets, too: success and a missing file. */
const replayedStatuses = new Set([0, 2]);

/**
 * Translates a Linux client's NFSv4.1 requests for the image store into NFSv4.0, which is the version that libnfs speaks. Each request stays
 * one request with the same operations, handles, offsets and attributes. Only SEQUENCE is dropped, and an OPEN names its file.
 */
export function traceOf(exchanges: readonly RpcExchange[], store: string): Trace {
  const translation = new Translation(store);
  for (const exchange of exchanges) {
    const compound = readCompound(exchange);
    if (compound !== undefined && replayedStatuses.has(compound.status)) translation.add(compound);
  }
  return translation.trace();
}

/** Replaces the READs of a trace that reads only one file. The new ones have equal sizes, and run from the start of the file. */
export function withReads(trace: Buffer, { requests, bytes }: ReadTotals): Buffer {
  const records: Buffer[] = [];
  for (let rest = trace; rest.length > 0;) {
    const length = 16 + rest.readUInt32BE(12);
    records.push(rest.subarray(0, length));
    rest = rest.subarray(length);
  }
  const isRead = (record: Buffer): boolean => record.readUInt32BE(4) > 0;
  const first = records.findIndex(isRead);
  const model = records[first];
  if (model === undefined) throw new Error("the trace has no READ");
  const size = Math.round(bytes / requests);
  const reads = Array.from({ length: requests }, (_, index) => {
    const record = Buffer.from(model);
    record.writeUInt32BE(size, 4);
    // The offset and the count of the READ are the end of the request.
    record.writeBigUInt64BE(BigInt(index * size), record.length - 12);
    record.writeUInt32BE(size, record.length - 4);
    return record;
  });
  return Buffer.concat(records.filter((record) => !isRead(record)).toSpliced(first, 0, ...reads));
}

class Translation {
  readonly #store: string;
  /** The files by handle. */
  readonly #found = new Map<string, Found>();
  readonly #handles = new Map<string, Buffer>();
  /** The files that were opened or read, by path, with their open states. */
  readonly #opened = new Map<string, { number: number; states: Set<string> }>();
  readonly #records: Buffer[] = [];
  readonly #reads: FileRead[] = [];

  constructor(store: string) {
    this.#store = store;
  }

  /** Ends the trace by closing its open files. Each takes a descriptor in the server, and those of 500 nodes may exceed its limit. */
  trace(): Trace {
    const requests = this.#records.length;
    for (const [path, { states }] of this.#opened) {
      const operations = [{ code: op.putfh, handle: this.#handles.get(path) ?? Buffer.alloc(0) }];
      for (const state of states)
        this.add({ operations: [...operations, { code: op.close, state }], status: 0 });
    }
    return { bytes: Buffer.concat(this.#records), requests, reads: this.#reads };
  }

  add({ operations, status }: Compound): void {
    let current: Found | undefined;
    let handle: Buffer | undefined;
    let fileNumber = 0;
    const encoded: Buffer[] = [];
    for (const operation of operations.filter(({ code }) => code !== op.sequence)) {
      const { code, name } = operation;
      if (code === op.putrootfh) current = { path: "/" };
      if (code === op.putfh) current = this.#found.get(operation.handle?.toString("hex") ?? "");
      if (current === undefined) throw new Error("the capture does not show where a file handle came from");
      if (name !== undefined) current = childOf(current, handle, name);
      handle = operation.handle ?? handle;
      if (code === op.getfh && operation.handle) this.#found.set(operation.handle.toString("hex"), current);
      for (const entry of operation.entries ?? [])
        this.#found.set(entry.handle.toString("hex"), childOf(current, handle, entry.name));
      if (code === op.open || code === op.read || code === op.close) {
        const file = this.#opened.get(current.path) ?? { number: this.#opened.size, states: new Set() };
        this.#opened.set(current.path, file);
        fileNumber = file.number;
        if (code === op.open && status === 0) file.states.add(operation.state ?? "");
        // The replay has one open owner for all users of the node, so only the last of them closes the file.
        if (code === op.close && (!file.states.delete(operation.state ?? "") || file.states.size > 0))
          continue;
      }
      // NFSv4.0 cannot open the current file, so the handle of its directory replaces its own.
      if (code === op.open && name === undefined)
        encoded.splice(-1, 1, Buffer.concat([words(op.putfh), opaque(current.parent)]));
      encoded.push(Buffer.concat([words(code), ...argumentsOf(operation, current)]));
    }
    // This leaves out the node's other mounts, and its lease renewals.
    if (current === undefined || !this.#isOfStore(current.path)) return;
    if (status === 0 && handle !== undefined) this.#handles.set(current.path, handle);
    const readBytes = operations.reduce((sum, operation) => sum + (operation.readBytes ?? 0), 0);
    const [tagLength, minorVersion] = [0, 0];
    const call = Buffer.concat([words(tagLength, minorVersion, encoded.length), ...encoded]);
    this.#records.push(Buffer.concat([words(status, readBytes, fileNumber), opaque(call)]));
    const read = operations.find(({ code }) => code === op.read)?.plain;
    if (read !== undefined)
      this.#reads.push({ path: current.path, offset: Number(read.readBigUInt64BE()), bytes: readBytes });
  }

  #isOfStore(path: string): boolean {
    return path === "/" || isWithin(this.#store, path) || isWithin(path, this.#store);
  }
}

function childOf(directory: Found, parent: Buffer | undefined, name: Buffer): Found {
  return { path: posix.join(directory.path, name.toString()), parent, name };
}

/** Encodes an operation's arguments. nfs-load.c fills in the sequence numbers, client IDs and stateids, which are zero here. */
function argumentsOf(
  { code, handle, plain = Buffer.alloc(0), bitmap = [] }: Operation,
  file: Found,
): Buffer[] {
  const stateid = Buffer.alloc(16);
  // The attributes of NFSv4.0 end with number 55.
  const attributes = words(2, bitmap[0] ?? 0, (bitmap[1] ?? 0) & 0xff_ff_ff);
  switch (code) {
    case op.putfh:
      return [opaque(handle)];
    case op.lookup:
      return [opaque(file.name)];
    case op.getattr:
    case op.readdir:
      return [plain, attributes];
    case op.read:
      return [stateid, plain];
    case op.close:
      return [words(0), stateid];
    case op.open: {
      const [forReading, denyNothing, noCreation, claimByName] = [1, 0, 0, 0];
      const owner = [Buffer.alloc(8), opaque(Buffer.from("replay"))];
      return [words(0, forReading, denyNothing), ...owner, words(noCreation, claimByName), opaque(file.name)];
    }
    default:
      return [plain];
  }
}

function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  for (const [index, value] of values.entries()) bytes.writeUInt32BE(value, 4 * index);
  return bytes;
}

function opaque(bytes: Buffer = Buffer.alloc(0)): Buffer {
  return Buffer.concat([words(bytes.length), bytes, Buffer.alloc(-bytes.length & 3)]);
}
