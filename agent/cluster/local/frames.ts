/**
 * What clients of the local socket, the agent and mexecd say to one another; agent/native/common/wire.h has the same in C, and says
 * what each frame carries.
 *
 * On the local socket a frame is u32 length of the payload, u8 type, payload; between mexecd and the agent a u32 stream
 * stands behind the type: a connection (bit 31 set) or a job. Little-endian.
 */

/** Types of frames; those from `process` to `closed` and from `stdout` to `exit` pass between a client and its job as they are. */
export const frame = {
  request: 1,
  process: 2,
  stdin: 3,
  stdinEnd: 4,
  signal: 5,
  window: 6,
  grant: 7,
  closed: 8,
  home: 16,
  started: 17,
  stdout: 18,
  stderr: 19,
  stdinGrant: 20,
  stdinClosed: 21,
  exit: 22,
  error: 23,
  lost: 24,
  text: 25,
  note: 26,
  done: 27,
  moved: 28,
  job: 29,
  waiting: 30,
  warning: 31,
  timedOut: 32,
  spawn: 128,
  kill: 129,
  hangUp: 130,
  askUsage: 131,
  spawnMigratable: 132,
  restore: 133,
  hold: 134,
  resume: 135,
  refresh: 136,
  forget: 137,
  limitTime: 138,
  connect: 160,
  disconnect: 161,
  written: 162,
  ready: 163,
  usage: 164,
  located: 165,
  running: 166,
  snapshot: 167,
  restored: 168,
  times: 169,
} as const;

const muxHeaderBytes = 9;

/** Arguments and environment of a process can be 6 MiB together; with 65,536 groups of its owner. */
const lengthLimit = (8 << 20) + 4 * 65_536 + 12;

/** The other side says what it cannot mean: nothing it says later can be understood. */
export class FrameError extends Error {
  override name = "FrameError";
}

/** The frame but for its payload. */
export function muxHeader(type: number, stream: number, length: number): Buffer {
  const header = Buffer.allocUnsafe(muxHeaderBytes);
  header.writeUInt32LE(length, 0);
  header[4] = type;
  header.writeUInt32LE(stream, 5);
  return header;
}

/** Frames out of a stream of bytes. Their payloads are views of the chunks where they can be: to be used at once or copied. */
export class MuxReader {
  #rest: Buffer = Buffer.alloc(0);

  /** Calls `take` for every frame that is whole. Throws FrameError. */
  push(chunk: Buffer, take: (type: number, stream: number, payload: Buffer) => void): void {
    let bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    while (bytes.length >= muxHeaderBytes) {
      const length = bytes.readUInt32LE(0);
      if (length > lengthLimit)
        throw new FrameError(`frame too large: ${length} bytes; the limit is ${lengthLimit}`);
      const end = muxHeaderBytes + length;
      if (bytes.length < end) break;
      take(bytes[4] ?? 0, bytes.readUInt32LE(5), bytes.subarray(muxHeaderBytes, end));
      bytes = bytes.subarray(end);
    }
    this.#rest = bytes;
  }
}

/** Who is at the other end of a connection, by the kernel's word (SO_PEERCRED, SO_PEERGROUPS). */
export type Caller = { pid: number; uid: number; gid: number; groups: readonly number[] };

export function decodeCaller(payload: Buffer): Caller {
  if (payload.length < 16) throw new FrameError("caller frame is too short to contain an identity");
  const count = payload.readUInt32LE(12);
  if (payload.length !== 16 + 4 * count)
    throw new FrameError(`caller frame has the wrong length for ${count} groups`);
  return {
    pid: payload.readUInt32LE(0),
    uid: payload.readUInt32LE(4),
    gid: payload.readUInt32LE(8),
    groups: Array.from({ length: count }, (_, index) => payload.readUInt32LE(16 + 4 * index)),
  };
}

/** Payload of `spawn`: whose the process is, and what it is to be, as its client said it. */
export function encodeSpawn(owner: Omit<Caller, "pid">, process: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(12 + 4 * owner.groups.length + process.length);
  bytes.writeUInt32LE(owner.uid, 0);
  bytes.writeUInt32LE(owner.gid, 4);
  bytes.writeUInt32LE(owner.groups.length, 8);
  for (const [index, group] of owner.groups.entries()) bytes.writeUInt32LE(group, 12 + 4 * index);
  bytes.set(process, 12 + 4 * owner.groups.length);
  return bytes;
}

/** `firstPid`: the process ID of the job's command. */
export function encodeMigratableSpawn(
  owner: Omit<Caller, "pid">,
  process: Uint8Array,
  firstPid: number,
): Buffer {
  return Buffer.concat([Buffer.from(Uint32Array.of(firstPid).buffer), encodeSpawn(owner, process)]);
}

/** How a job ended, and what it took. */
export type Exit = {
  ended: { by: "status"; status: number } | { by: "signal"; signal: number };
  /** Bytes of stdin that it read. */
  consumed: number;
  cpuSeconds: number;
  /** Of the largest of its processes. */
  memoryBytes: number;
};

const exitBytes = 26;

export function decodeExit(payload: Buffer): Exit {
  if (payload.length !== exitBytes)
    throw new FrameError(`exit frame has an invalid length: ${payload.length} bytes`);
  const value = payload[1] ?? 0;
  return {
    ended: payload[0] === 1 ? { by: "signal", signal: value } : { by: "status", status: value },
    consumed: Number(payload.readBigUInt64LE(2)),
    cpuSeconds: Number(payload.readBigUInt64LE(10)) / 1e6,
    memoryBytes: Number(payload.readBigUInt64LE(18)) * 1024,
  };
}

export function encodeExit({ ended, consumed, cpuSeconds, memoryBytes }: Exit): Buffer {
  const payload = Buffer.alloc(exitBytes);
  payload.set(ended.by === "signal" ? [1, ended.signal] : [0, ended.status]);
  for (const [index, value] of [consumed, cpuSeconds * 1e6, memoryBytes / 1024].entries())
    payload.writeBigUInt64LE(BigInt(Math.round(value)), 2 + 8 * index);
  return payload;
}

/** Adds to an exit what mexecd does not know: the CPU time on other nodes, and the greatest measured memory of all processes together. */
export function withUsage(payload: Buffer, { cpuSeconds = 0, peakBytes = 0 }): Buffer {
  const exit = decodeExit(payload);
  const memoryBytes = Math.max(exit.memoryBytes, peakBytes);
  return encodeExit({ ...exit, cpuSeconds: exit.cpuSeconds + cpuSeconds, memoryBytes });
}

/** Payload of `limitTime`. */
export function encodeTimeLeft(ms: number): Buffer {
  const payload = Buffer.alloc(8);
  payload.writeBigUInt64LE(BigInt(Math.ceil(Math.min(Math.max(0, ms), Number.MAX_SAFE_INTEGER))));
  return payload;
}

/** mexecd stamps these times with the `bootClockMs` of its machine. A job that has moved there has no start. */
export type RunTimes = {
  timedOut: boolean;
  startedAtMs: number | undefined;
  endedAtMs: number;
  reason: string;
};

/** Reads the frame `times`, which precedes `exit`. */
export function decodeTimes(payload: Uint8Array): RunTimes {
  if (payload.length < 17) throw new FrameError(`times frame is too short: ${payload.length} bytes`);
  const bytes = Buffer.from(payload);
  const startedAtMs = Number(bytes.readBigUInt64LE(1));
  return {
    timedOut: bytes[0] === 1,
    startedAtMs: startedAtMs === 0 ? undefined : startedAtMs,
    endedAtMs: Number(bytes.readBigUInt64LE(9)),
    reason: bytes.toString("utf8", 17),
  };
}

/** Payload of `usage`: what a running job has used until now. */
export function decodeUsage(payload: Buffer): { cpuSeconds: number; memoryBytes: number } {
  if (payload.length !== 16)
    throw new FrameError(`usage frame has an invalid length: ${payload.length} bytes`);
  return {
    cpuSeconds: Number(payload.readBigUInt64LE(0)) / 1e6,
    memoryBytes: Number(payload.readBigUInt64LE(8)),
  };
}

/** Payload of `started` and `lost`: two texts. */
export function twoTexts(first: string, second: string): Buffer {
  return Buffer.from(`${first}\0${second}\0`);
}
