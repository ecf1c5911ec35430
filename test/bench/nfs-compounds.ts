import { ByteReader } from "../../server/base/lib/bytes.ts";
import type { RpcExchange } from "./nfs-capture.ts";

/** The numbers of the NFSv4 operations with which a client reads files (RFC 8881 section 16.2). */
export const op = {
  access: 3,
  close: 4,
  getattr: 9,
  getfh: 10,
  lookup: 15,
  open: 18,
  putfh: 22,
  putrootfh: 24,
  read: 25,
  readdir: 26,
  readlink: 27,
  sequence: 53,
} as const;

/** An operation's arguments, and the parts of its result that a replay needs. */
export type Operation = {
  code: number;
  /** The file handle of PUTFH or GETFH. */
  handle?: Buffer;
  /** The name for LOOKUP or OPEN. An OPEN of the current file has none. */
  name?: Buffer;
  /** The encoded arguments that need no translation: of ACCESS, READ and READDIR. */
  plain?: Buffer;
  /** The attributes that GETATTR or READDIR requests. */
  bitmap?: number[];
  /** Identifies the open state that OPEN returned or that CLOSE ends. */
  state?: string;
  readBytes?: number;
  /** The entries of a READDIR that came with a file handle. */
  entries?: { name: Buffer; handle: Buffer }[];
};

export type Compound = { operations: Operation[]; status: number };

class Xdr {
  readonly #reader: ByteReader;

  constructor(bytes: Buffer) {
    this.#reader = new ByteReader(bytes);
  }

  u32(): number {
    return this.#reader.u32();
  }

  fixed(length: number): Buffer {
    const bytes = this.#reader.bytes(length);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  opaque(): Buffer {
    const bytes = this.fixed(this.u32());
    this.fixed(-bytes.length & 3);
    return bytes;
  }

  bitmap(): number[] {
    return Array.from({ length: this.u32() }, () => this.u32());
  }

  /** Reads a stateid, and returns the part that stays the same while the file is open. */
  state(): string {
    return this.fixed(16).toString("hex", 4);
  }
}

/** Decodes an NFSv4 COMPOUND. Returns undefined for any call that does more than read, such as one that sets up a session. */
export function readCompound({ call, reply }: RpcExchange): Compound | undefined {
  const procedureOffset = 20;
  if (call.readUInt32BE(procedureOffset) !== 1) return undefined;
  const args = new Xdr(call.subarray(procedureOffset + 4));
  skipAuthentication(args); // credential
  skipAuthentication(args); // verifier
  args.opaque(); // tag
  args.u32(); // minor version
  const operations: Operation[] = [];
  for (let left = args.u32(); left > 0; left -= 1) {
    const operation = readArguments(args.u32(), args);
    if (operation === undefined) return undefined;
    operations.push(operation);
  }
  const results = new Xdr(reply.subarray(12));
  skipAuthentication(results);
  results.u32(); // accept status
  const status = results.u32();
  results.opaque(); // tag
  for (const operation of operations.slice(0, results.u32())) {
    results.u32(); // operation
    if (results.u32() === 0) Object.assign(operation, readResult(operation.code, results));
  }
  return { operations, status };
}

function skipAuthentication(xdr: Xdr): void {
  xdr.u32();
  xdr.opaque();
}

function readArguments(code: number, xdr: Xdr): Operation | undefined {
  switch (code) {
    case op.getfh:
    case op.putrootfh:
    case op.readlink:
      return { code };
    case op.sequence:
      xdr.fixed(32);
      return { code };
    case op.putfh:
      return { code, handle: xdr.opaque() };
    case op.lookup:
      return { code, name: xdr.opaque() };
    case op.access:
      return { code, plain: xdr.fixed(4) };
    case op.getattr:
      return { code, bitmap: xdr.bitmap() };
    case op.readdir:
      return { code, plain: xdr.fixed(24), bitmap: xdr.bitmap() };
    case op.read:
      xdr.state();
      return { code, plain: xdr.fixed(12) };
    case op.close:
      xdr.u32(); // seqid
      return { code, state: xdr.state() };
    case op.open:
      return readOpen(xdr);
    default:
      return undefined;
  }
}

function readOpen(xdr: Xdr): Operation | undefined {
  const [claimName, claimHandle] = [0, 4];
  xdr.u32(); // seqid
  const isReadOnly = (xdr.u32() & 3) === 1;
  xdr.fixed(12); // share_deny and client ID
  xdr.opaque(); // owner
  const creates = xdr.u32() !== 0;
  if (creates || !isReadOnly) return undefined;
  const claim = xdr.u32();
  if (claim === claimName) return { code: op.open, name: xdr.opaque() };
  return claim === claimHandle ? { code: op.open } : undefined;
}

function readResult(code: number, xdr: Xdr): Partial<Operation> {
  switch (code) {
    case op.getfh:
      return { handle: xdr.opaque() };
    case op.read:
      xdr.u32(); // end of file
      return { readBytes: xdr.opaque().length };
    case op.readdir:
      return { entries: readEntries(xdr) };
    case op.open:
      return { state: readOpenResult(xdr) };
    case op.getattr:
      xdr.bitmap();
      xdr.opaque();
      return {};
    case op.readlink:
      xdr.opaque();
      return {};
    default:
      xdr.fixed(fixedResultBytes[code] ?? 0);
      return {};
  }
}

const fixedResultBytes: Record<number, number> = { [op.sequence]: 36, [op.access]: 8, [op.close]: 16 };

function readOpenResult(xdr: Xdr): string {
  const [noDelegation, noDelegationWithReason] = [0, 3];
  const state = xdr.state();
  xdr.fixed(24); // change information and flags
  xdr.bitmap();
  const delegation = xdr.u32();
  if (delegation === noDelegationWithReason) {
    if ([1, 2].includes(xdr.u32())) xdr.u32();
  } else if (delegation !== noDelegation) throw new Error("NFS delegations cannot be replayed");
  return state;
}

/** The sizes of the attributes that Linux requests before the file handle: type, change, size, fsid and rdattr_error. */
const attributeBytes: Record<number, number> = { 1: 4, 3: 8, 4: 8, 8: 16, 11: 4 };
const handleAttribute = 19;

function readEntries(xdr: Xdr): { name: Buffer; handle: Buffer }[] {
  const entries = [];
  xdr.fixed(8); // verifier
  while (xdr.u32() === 1) {
    xdr.fixed(8); // cookie
    const name = xdr.opaque();
    const [present = 0] = xdr.bitmap();
    const values = new Xdr(xdr.opaque());
    const has = (attribute: number): boolean => ((present >>> attribute) & 1) === 1;
    if (!has(handleAttribute)) continue;
    for (const [attribute, bytes] of Object.entries(attributeBytes))
      if (has(Number(attribute))) values.fixed(bytes);
    entries.push({ name, handle: values.opaque() });
  }
  xdr.u32(); // end of directory
  return entries;
}
