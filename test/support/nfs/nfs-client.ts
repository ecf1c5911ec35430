/** A minimal NFSv4.0 client (RFC 7530) for what libnfs cannot do: choose its address and its file handles. Needs root. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { dlopen } from "node:ffi";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { encodeNullCall, pathComponents, replyBytes } from "../../../server/netboot/nfs/rpc.ts";
import type { FakeNodes } from "./nfs-nodes.ts";

/** The server's address, and the client's if it differs. */
type Route = { address: string; from?: string };

/** The sender of a request. Its primary GID equals its UID. */
type Caller = { uid: number; groups: readonly number[] };

const words = (...values: number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer).swap32();
const opaque = (bytes: Buffer): Buffer =>
  Buffer.concat([words(bytes.length), bytes, Buffer.alloc(-bytes.length & 3)]);

const checkRead = words(3, 1);
const getSize = words(9, 1, 1 << 4);
const getHandle = words(10);
const lookUp = (name: string): Buffer => Buffer.concat([words(15), opaque(Buffer.from(name))]);
const lookUpParent = words(16);
const putHandle = (handle: Buffer): Buffer => Buffer.concat([words(22), opaque(handle)]);
const walk = (path: string): Buffer[] => [words(24), ...pathComponents(path).map(lookUp)];

let nextPort = 100;
let nextXid = 1;

/** Runs `use` with a connection from a privileged port. */
async function connected<T>(
  { address, from = address }: Route,
  use: (socket: Socket) => Promise<T>,
): Promise<T> {
  nextPort = nextPort < 500 ? nextPort + 1 : 100;
  const socket = connect({ host: address, port: 2049, localAddress: from, localPort: nextPort });
  await once(socket, "connect");
  socket.on("error", () => undefined); // `exchange` reports the closed connection.
  try {
    return await use(socket);
  } finally {
    socket.resetAndDestroy();
  }
}

/** Returns the reply, or undefined if the connection is closed. */
function exchange(socket: Socket, call: Uint8Array): Promise<Buffer | undefined> {
  if (socket.destroyed) return Promise.resolve(undefined);
  const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
  const onClose = (): void => resolve(undefined);
  let received = Buffer.alloc(0);
  const onData = (chunk: Buffer): void => {
    received = Buffer.concat([received, chunk]);
    if (received.length >= (replyBytes(received) ?? Infinity)) resolve(received);
  };
  socket.on("data", onData).on("close", onClose).write(call);
  return promise.finally(() => socket.off("data", onData).off("close", onClose));
}

/** Sends a COMPOUND, by default as root. Returns its status (-1 if the call was denied) and the results of its operations. */
async function compound(
  socket: Socket,
  operations: readonly Buffer[],
  { uid, groups }: Caller = { uid: 0, groups: [] },
): Promise<{ status: number; results: Buffer }> {
  const header = words(nextXid++, 0, 2, 100_003, 4, 1);
  const credential = Buffer.concat([words(1), opaque(words(0, 0, uid, uid, groups.length, ...groups))]);
  const body = Buffer.concat([header, credential, words(0, 0, 0, 0, operations.length), ...operations]);
  const reply = await exchange(socket, Buffer.concat([words(0x8000_0000 + body.length), body]));
  if (reply === undefined || reply.readUInt32BE(12) !== 0) return { status: -1, results: Buffer.alloc(0) };
  return { status: reply.readUInt32BE(28), results: reply.subarray(40) };
}

async function handleOf(socket: Socket, path: string): Promise<Buffer> {
  const operations = [...walk(path), getHandle];
  const { status, results } = await compound(socket, operations);
  assert.equal(status, 0, `looking up ${path}`);
  const at = 8 * operations.length;
  return Buffer.from(results.subarray(at + 4, at + 4 + results.readUInt32BE(at)));
}

/** Returns the file system's own handle of a local file (name_to_handle_at(2)). */
function localHandle(path: string): Buffer {
  const { functions } = dlopen("libc.so.6", {
    name_to_handle_at: { arguments: ["i32", "buffer", "buffer", "buffer", "i32"], return: "i32" },
  });
  const handle = Buffer.alloc(8 + 128);
  handle.writeUInt32LE(128);
  assert.equal(functions.name_to_handle_at(-100, Buffer.from(`${path}\0`), handle, Buffer.alloc(4), 0), 0);
  return handle.subarray(8, 8 + handle.readUInt32LE(0));
}

/** Returns the NFS handle of `path`, changed to refer to `target` on the same file system. */
async function retargeted(socket: Socket, path: string, target: string): Promise<Buffer> {
  const handle = await handleOf(socket, path);
  const at = handle.indexOf(localHandle(path));
  assert.notEqual(at, -1, "the NFS handle contains the file system's handle");
  handle.set(localHandle(target), at);
  return handle;
}

export function lookUpStatus(route: Route, path: string): Promise<number> {
  return connected(route, async (socket) => (await compound(socket, [...walk(path), getSize])).status);
}

/** Returns the file handle of a path in hexadecimal, or undefined if the server does not have the path. */
export function fileHandle(route: Route, path: string): Promise<string | undefined> {
  return connected(route, (socket) =>
    handleOf(socket, path).then(
      (handle) => handle.toString("hex"),
      () => undefined,
    ),
  );
}

/** Reads 8 bytes through a file handle. Returns them in hexadecimal, or the status if the request fails. */
export function readByHandle(route: Route, handle: string, offset: number): Promise<string | number> {
  // The state ID of zeros needs no OPEN.
  const read = words(25, 0, 0, 0, 0, Math.floor(offset / 2 ** 32), offset % 2 ** 32, 8);
  return connected(route, async (socket) => {
    const { status, results } = await compound(socket, [putHandle(Buffer.from(handle, "hex")), read]);
    return status === 0 ? results.subarray(-8).toString("hex") : status;
  });
}

/** Returns whether the server lets a user read a file or directory. */
export function mayRead(route: Route, path: string, caller: Caller): Promise<boolean> {
  return connected(route, async (socket) => {
    const { status, results } = await compound(socket, [...walk(path), checkRead], caller);
    return status === 0 && results.readUInt32BE(results.length - 4) === 1;
  });
}

/** Returns the status of a request for `target` with a handle that is derived from that of the exported file `path`. */
export function forgedHandleStatus(route: Route, path: string, target: string): Promise<number> {
  return connected(route, async (socket) => {
    const handle = await retargeted(socket, path, target);
    return (await compound(socket, [putHandle(handle), getSize])).status;
  });
}

/** Returns the status of a request to Ganesha for the parent of `directory`, made with the export ID of `exported`. */
export function parentStatus(route: Route, directory: string, exported: string): Promise<number> {
  return connected(route, async (socket) => {
    const handle = await handleOf(socket, directory);
    // Bytes 2 and 3 of Ganesha's handles are the export ID.
    handle.set((await handleOf(socket, exported)).subarray(2, 4), 2);
    return (await compound(socket, [putHandle(handle), lookUpParent, getSize])).status;
  });
}

/** Uses one file handle continuously while the client's neighbours come and go. Returns the statuses of failed requests. */
export function changeClientsDuringReads(
  route: Required<Route>,
  path: string,
  nodes: FakeNodes,
  changes: number,
): Promise<number[]> {
  const network = route.from.replace(/\d+$/, "");
  const neighbours = Array.from({ length: 30 }, (_, index) => `${network}${index + 2}`);
  return connected(route, async (socket) => {
    const handle = await handleOf(socket, path);
    const failures: number[] = [];
    for (let change = 0; change < changes; change += 1) {
      nodes.set([route.from, ...(change % 2 === 0 ? neighbours : [])]);
      for (let request = 0; request < 100; request += 1) {
        const { status } = await compound(socket, [putHandle(handle), getSize]);
        if (status !== 0) failures.push(status);
        await sleep(4);
      }
    }
    return failures;
  });
}

/** Opens connections one after another, and returns how many of them respond once all are open. */
export async function heldConnections({ address }: Route, count: number): Promise<number> {
  const sockets: Socket[] = [];
  const responds = async (socket: Socket): Promise<boolean> =>
    (await exchange(socket, encodeNullCall(nextXid++))) !== undefined;
  try {
    while (sockets.length < count) {
      const socket = connect(2049, address).on("error", () => undefined);
      sockets.push(socket);
      await responds(socket);
    }
    return (await Promise.all(sockets.map(responds))).filter(Boolean).length;
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}
