import { closeSync } from "node:fs";
import { bootClockMs } from "./clock.ts";
import { messageLimitBytes } from "./message.ts";

// Not by `import`, as in head-client.ts.
const { getSystemErrorMessage } = process.getBuiltinModule("node:util");

// Linux; the same on amd64 and arm64 (socket(2), socket(7)).
const AF_INET = 2;
const SOCK_DGRAM = 2;
const SOCK_NONBLOCK = 0o4000;
const SOCK_CLOEXEC = 0o2000000;
const SOL_SOCKET = 1;
const SO_SNDBUF = 7;
const SO_RCVBUF = 8;
const SO_TIMESTAMP = 29;
const SO_SNDBUFFORCE = 32;
const SO_RCVBUFFORCE = 33;

/** Rounds of a thousand members may arrive at a head at once, and be answered. */
const bufferBytes = 4 << 20;

/** Where in one block of memory recvmsg(2) finds its struct msghdr, iovec, sockaddr_in, cmsghdr with a timeval, and room for the datagram. */
const at = {
  header: 0,
  vector: 56,
  name: 72,
  control: 88,
  seconds: 104,
  microseconds: 112,
  bytes: 120,
} as const;
const nameBytes = at.control - at.name;
/** One more than any message has: what is longer is seen to be. */
const roomBytes = messageLimitBytes + 1;

function openLibc() {
  // Node says of it, when it is loaded, that it is experimental.
  const { dlopen, getInt32, getRawPointer } = process.getBuiltinModule("node:ffi");
  const { functions } = dlopen("libc.so.6", {
    socket: { arguments: ["i32", "i32", "i32"], return: "i32" },
    setsockopt: { arguments: ["i32", "i32", "i32", "buffer", "u32"], return: "i32" },
    bind: { arguments: ["i32", "buffer", "u32"], return: "i32" },
    sendto: { arguments: ["i32", "buffer", "u64", "i32", "buffer", "u32"], return: "i64" },
    recvmsg: { arguments: ["i32", "u64", "i32"], return: "i64" },
    __errno_location: { arguments: [], return: "u64" },
  });
  const errno = functions.__errno_location();
  const fault = (what: string): Error => new Error(`${what}: ${getSystemErrorMessage(-getInt32(errno, 0))}`);
  return { ...functions, getRawPointer, fault };
}

let openedLibc: ReturnType<typeof openLibc> | undefined;

/**
 * A UDP socket that wakes nobody: what arrives waits in the kernel, with the time of its arrival, until it is asked for. Node's dgram wakes the
 * process for each datagram, which costs an idle agent more than all that is done with them.
 */
export class GossipSocket {
  readonly address: string;
  readonly #libc = (openedLibc ??= openLibc());
  readonly #port: number;
  readonly #fd: number;
  /** Outside V8's heap, where nothing is moved: it has pointers into itself. */
  readonly #memory = Buffer.from(new ArrayBuffer(at.bytes + roomBytes));
  readonly #pointer = this.#libc.getRawPointer(this.#memory);
  readonly #name = Buffer.from(new ArrayBuffer(nameBytes));
  /** Nothing that waits has arrived before. */
  #emptyAtMs = bootClockMs();

  /** `address`: IPv4. `port`: this member's, and everybody's. @throws Error when it cannot be bound */
  constructor(address: string, port: number) {
    const libc = this.#libc;
    this.address = address;
    this.#port = port;
    this.#fd = libc.socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (this.#fd < 0) throw libc.fault("cannot create a UDP socket");
    if (!this.#set(SO_TIMESTAMP, 1) || libc.bind(this.#fd, this.#nameOf(address), nameBytes) < 0) {
      const error = libc.fault(`cannot listen on ${address}:${port}`);
      this.close();
      throw error;
    }
    if (!this.#set(SO_RCVBUFFORCE, bufferBytes)) this.#set(SO_RCVBUF, bufferBytes);
    if (!this.#set(SO_SNDBUFFORCE, bufferBytes)) this.#set(SO_SNDBUF, bufferBytes);
    this.#layOut();
  }

  /**
   * The datagram that has waited longest; undefined: there is none. `bytes` are good until the next call. `arrivedMs`: by `bootClockMs`, as
   * `nowMs` is.
   */
  receive(nowMs: number): { bytes: Buffer; arrivedMs: number } | undefined {
    const memory = this.#memory;
    const length = Number(this.#libc.recvmsg(this.#fd, this.#pointer, 0));
    if (length < 0) {
      this.#emptyAtMs = nowMs;
      return undefined;
    }
    const stampMs = memory.readUIntLE(at.seconds, 6) * 1000 + memory.readUInt32LE(at.microseconds) / 1000;
    // The kernel stamps with the time of day, which somebody may have set since.
    const arrivedMs = Math.min(nowMs, Math.max(this.#emptyAtMs, nowMs - (Date.now() - stampMs)));
    return { bytes: memory.subarray(at.bytes, at.bytes + length), arrivedMs };
  }

  /** The address that the last datagram came from. */
  sender(): string {
    return this.#memory.subarray(at.name + 4, at.name + 8).join(".");
  }

  /** It has left, as far as this process is concerned, when this returns. @throws Error for a full queue, a cable that is out */
  send(bytes: Buffer, address: string): void {
    const sent = this.#libc.sendto(
      this.#fd,
      bytes,
      BigInt(bytes.length),
      0,
      this.#nameOf(address),
      nameBytes,
    );
    if (sent < 0n) throw this.#libc.fault("cannot send a UDP packet");
  }

  close(): void {
    closeSync(this.#fd);
  }

  /** The structures are pairs of a pointer and a length; the kernel writes the same lengths back. */
  #layOut(): void {
    const point = (from: number, to: number, length: number): void => {
      this.#memory.writeBigUInt64LE(this.#pointer + BigInt(to), from);
      this.#memory.writeUInt32LE(length, from + 8);
    };
    point(at.header, at.name, nameBytes);
    point(at.header + 16, at.vector, 1);
    point(at.header + 32, at.control, at.bytes - at.control);
    point(at.vector, at.bytes, roomBytes);
  }

  #set(option: number, value: number): boolean {
    const bytes = Buffer.from(Int32Array.of(value).buffer);
    return this.#libc.setsockopt(this.#fd, SOL_SOCKET, option, bytes, bytes.length) === 0;
  }

  /** struct sockaddr_in (ip(7)), good until the next call. */
  #nameOf(address: string): Buffer {
    this.#name.writeUInt16LE(AF_INET, 0);
    this.#name.writeUInt16BE(this.#port, 2);
    this.#name.set(address.split(".").map(Number), 4);
    return this.#name;
  }
}
