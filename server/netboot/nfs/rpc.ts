import { ByteReader, ByteWriter } from "../../base/lib/bytes.ts";
import { DecodeError } from "../../base/lib/errors.ts";

/**
 * The calls that show whether an NFS server is alive and serves a directory: the NULL procedure, and a COMPOUND that walks
 * a path. NFS 4.1 needs a session for that. ONC RPC (RFC 5531), NFSv4.0 (RFC 7530), NFSv4.1 (RFC 8881).
 */

const nfsProgram = 100003;
const nfsVersion = 4;
const procedure = { null: 0, compound: 1 } as const;
const operation = {
  lookup: 15,
  putRootFilehandle: 24,
  exchangeId: 42,
  createSession: 43,
  destroySession: 44,
  sequence: 53,
  destroyClientId: 57,
} as const;
const authentication = { none: 0, system: 1 } as const;

/** NFS4ERR_MINOR_VERS_MISMATCH */
export const versionMismatch = 10021;

/** Record marking: the top bit says "last fragment" (RFC 5531 section 11). */
const lastFragment = 0x80000000;

/** A reply larger than this is none of ours. */
const longestReplyBytes = 65_536;

/** Bytes of the record mark. */
const markBytes = 4;

/** A call of procedure 0, which does nothing and always succeeds. */
export function encodeNullCall(xid: number): Uint8Array {
  const body = callHeader(xid, procedure.null);
  body.u32(authentication.none).u32(0); // credential
  body.u32(authentication.none).u32(0); // verifier
  return marked(body.finish());
}

/** Walks the path from the server's root, as root of this machine. With a session, the call uses NFS 4.1, and must be its first. */
export function encodeWalkCall(xid: number, path: string, session?: Uint8Array): Uint8Array {
  const components = pathComponents(path);
  const sequences = session === undefined ? 0 : 1;
  const body = compoundHeader(xid, {
    minorVersion: sequences,
    operations: sequences + 1 + components.length,
  });
  // The sequence number is followed by the slot, the highest slot and "do not cache".
  if (session !== undefined) body.u32(operation.sequence).bytes(session).u32(1).zeros(12);
  body.u32(operation.putRootFilehandle);
  for (const component of components) {
    body.u32(operation.lookup);
    opaque(body, component);
  }
  return marked(body.finish());
}

/** This call has no operation, so its status shows only whether the server offers NFS 4.1. */
export function encodeVersionCall(xid: number): Uint8Array {
  return marked(compoundHeader(xid, { minorVersion: 1, operations: 0 }).finish());
}

/** The result begins with the client's ID and a sequence number. */
export function encodeClientCall(xid: number, owner: string): Uint8Array {
  const body = singleOperation(xid, operation.exchangeId).zeros(8); // verifier
  opaque(body, owner);
  return marked(body.zeros(12).finish()); // no flags, state protection or implementation
}

/** `client` is the result of `encodeClientCall`. The result begins with the session's ID. */
export function encodeSessionCall(xid: number, client: Uint8Array): Uint8Array {
  const body = singleOperation(xid, operation.createSession).bytes(client.subarray(0, 12)).u32(0); // flags
  // Each channel has a padding, three sizes, a number of operations, a number of slots and no RDMA.
  for (const _ of ["fore", "back"]) body.u32(0).u32(8192).u32(8192).u32(1024).u32(64).u32(1).u32(0);
  return marked(body.u32(0).u32(1).u32(authentication.none).finish()); // callbacks
}

export function encodeSessionEnd(xid: number, session: Uint8Array): Uint8Array {
  return marked(singleOperation(xid, operation.destroySession).bytes(session).finish());
}

export function encodeClientEnd(xid: number, client: Uint8Array): Uint8Array {
  return marked(singleOperation(xid, operation.destroyClientId).bytes(client.subarray(0, 8)).finish());
}

function singleOperation(xid: number, code: number): ByteWriter {
  return compoundHeader(xid, { minorVersion: 1, operations: 1 }).u32(code);
}

function compoundHeader(xid: number, counts: { minorVersion: number; operations: number }): ByteWriter {
  const body = callHeader(xid, procedure.compound);
  const credential = new ByteWriter();
  credential.u32(0); // stamp
  opaque(credential, "provision");
  credential.u32(0).u32(0).u32(0); // uid, gid, no further groups
  body.u32(authentication.system).u32(credential.length).bytes(credential.finish());
  body.u32(authentication.none).u32(0); // verifier
  opaque(body, ""); // tag
  return body.u32(counts.minorVersion).u32(counts.operations);
}

/** The whole reply's length in bytes, mark included, once its mark is there. Throws on one that cannot be a reply. */
export function replyBytes(received: Uint8Array): number | undefined {
  if (received.length < markBytes) return undefined;
  const mark = new ByteReader(received).u32();
  const length = mark & ~lastFragment;
  if ((mark & lastFragment) === 0)
    throw new DecodeError("unsupported", 0, "fragmented RPC replies are not supported");
  if (length > longestReplyBytes)
    throw new DecodeError(
      "too-long",
      0,
      `the RPC reply is too long: ${length} bytes; the limit is ${longestReplyBytes}`,
    );
  return length + markBytes;
}

/** Reads an accepted reply to a NULL call; throws when it is anything else. */
export function decodeNullReply(bytes: Uint8Array, xid: number): void {
  acceptedBody(bytes, xid);
}

/** How far a walk came: the NFS status (0 is success) and how many components were found. */
export type Walk = { status: number; found: number };

export function decodeWalkReply(bytes: Uint8Array, xid: number, hasSession = false): Walk {
  const { status, operations } = compoundReply(bytes, xid);
  // The lookups follow SEQUENCE and PUTROOTFH. An operation that fails is the last.
  return { status, found: Math.max(0, operations - (hasSession ? 2 : 1) - (status === 0 ? 0 : 1)) };
}

/** Returns the status of a call with at most one operation, and the first 16 bytes of a successful result. */
export function decodeSingleReply(bytes: Uint8Array, xid: number): { status: number; result: Uint8Array } {
  const { status, operations, body } = compoundReply(bytes, xid);
  if (status !== 0 || operations === 0) return { status, result: new Uint8Array() };
  body.bytes(8); // operation and status
  return { status, result: body.bytes(16) };
}

function compoundReply(
  bytes: Uint8Array,
  xid: number,
): { status: number; operations: number; body: ByteReader } {
  const body = acceptedBody(bytes, xid);
  const status = body.u32();
  skipOpaque(body); // tag
  return { status, operations: body.u32(), body };
}

/** The name of an NFS status, where it is one that a walk meets (RFC 7530 section 13.1). */
export function statusName(status: number): string {
  return statusNames.get(status) ?? `NFS status ${status}`;
}

export function pathComponents(path: string): string[] {
  return path.split("/").filter((component) => component !== "");
}

const statusNames: ReadonlyMap<number, string> = new Map([
  [0, "found"],
  [1, "not permitted"],
  [2, "no such directory"],
  [5, "input/output error"],
  [13, "access denied"],
  [20, "not a directory"],
  [70, "stale file handle"],
  [10006, "internal server error"],
  [10008, "server busy"],
  [10013, "server in its grace period"],
  [10016, "wrong security flavour"],
  [versionMismatch, "the server does not offer NFS 4.1"],
]);

function callHeader(xid: number, procedureNumber: number): ByteWriter {
  const callMessage = 0;
  const rpcVersion = 2;
  return new ByteWriter()
    .u32(xid)
    .u32(callMessage)
    .u32(rpcVersion)
    .u32(nfsProgram)
    .u32(nfsVersion)
    .u32(procedureNumber);
}

function marked(body: Uint8Array): Uint8Array {
  return new ByteWriter(body.length + markBytes)
    .u32((lastFragment | body.length) >>> 0)
    .bytes(body)
    .finish();
}

/** Checks everything up to the results: reply, accepted, successful (RFC 5531 section 9). */
function acceptedBody(bytes: Uint8Array, xid: number): ByteReader {
  const reader = new ByteReader(bytes);
  reader.u32(); // record mark
  const answered = reader.u32();
  if (answered !== xid)
    throw new DecodeError(
      "bad-value",
      markBytes,
      `expected a reply to call ${xid}, got one to call ${answered}`,
    );
  if (reader.u32() !== 1)
    throw new DecodeError("bad-value", reader.offset, "the message is not an RPC reply");
  if (reader.u32() !== 0) throw new DecodeError("unsupported", reader.offset, "the server denied the call");
  reader.u32(); // verifier flavour
  skipOpaque(reader);
  const accepted = reader.u32();
  if (accepted === 1 || accepted === 2) {
    throw new DecodeError("unsupported", reader.offset, "the service on this port is not an NFSv4 server");
  }
  if (accepted !== 0)
    throw new DecodeError("unsupported", reader.offset, `the call failed: status ${accepted}`);
  return reader;
}

function opaque(writer: ByteWriter, text: string): void {
  const bytes = new TextEncoder().encode(text);
  writer.u32(bytes.length).bytes(bytes).zeros(padding(bytes.length));
}

function skipOpaque(reader: ByteReader): void {
  const length = reader.u32();
  reader.bytes(length);
  reader.bytes(padding(length));
}

/** XDR fills to four bytes (RFC 4506 section 4.10). */
function padding(length: number): number {
  return (4 - (length % 4)) % 4;
}
