import type { Estimate } from "./estimate.ts";
import type { PlacementRefusal, Turn } from "./request.ts";
import type { Reply, JobAsk } from "./reserve.ts";

/**
 * Encodes the messages on a channel of kind `ask`, which members use to reserve job slots on each other. One channel
 * carries all requests from one member to another. The requester chooses `number`, and the ANSWER repeats it. All
 * integers are little-endian. `guests` is the number of remote jobs on the node that replies. An agent ignores messages of unknown kinds,
 * so a new fact about an ASK is a message before it.
 *
 *     1 ASK      number u32 · uid u32 · memory MiB u32 · hundredths of processors u32
 *     2 ANSWER   number u32 · refusal u8 (0: accepted) · reservation u32 · estimate: runnable f32, cores u32, speed f32, memory and
 *                free memory MiB u32, serving f32, guests u32
 *     3 RELEASE  reservation u32
 *     4 ARCHITECTURE  text: the processor architecture that the job in the next ASK requires.
 *     5 EXCEEDS  text: the slot limits that the job in the next ASK may exceed.
 *     6 TURN     queue u32 · waited ms f64: the job in the next ASK waits if it is refused (waitlist.ts).
 *     7 OFFER    queue u32: the node has a slot for that queue. The requester replies with an ASK or a DECLINE.
 *     8 DECLINE  queue u32
 *     9 CLAIMS   reserved cores u32 · script u32 · flags u8 (1: reserves memory, 2: has a script, 4: holds the node, 8: urgent,
 *                16: detached), for the job in the next ASK.
 */
const refusals: readonly PlacementRefusal[] = [
  ...(["unheard", "silent", "dead", "left", "blocked", "draining", "leaving"] as const),
  ...(["full", "memory", "swapping", "user", "architecture", "small", "cores", "held", "unsaved"] as const),
];

const askBytes = 16;
const answerBytes = 37;
const numberBytes = 4;
const turnBytes = 12;
const claimsBytes = 9;

export type Claims = Pick<
  JobAsk,
  "reservedCores" | "reservesMemory" | "script" | "holds" | "isUrgent" | "isDetached"
>;

export function encodeAsk(number: number, ask: JobAsk): Uint8Array {
  const view = new DataView(new ArrayBuffer(askBytes));
  view.setUint32(0, number, true);
  view.setUint32(4, ask.uid, true);
  view.setUint32(8, Math.min(Math.ceil(ask.memoryMiB), 0xffff_ffff), true);
  view.setUint32(12, Math.min(Math.round(ask.cores * 100), 0xffff_ffff), true);
  return bytesOf(view);
}

/** Decodes an ASK. Returns undefined if it is malformed. */
export function decodeAsk(bytes: Uint8Array): { number: number; ask: JobAsk } | undefined {
  if (bytes.length !== askBytes) return undefined;
  const view = viewOf(bytes);
  const cores = view.getUint32(12, true) / 100;
  if (cores === 0) return undefined;
  return {
    number: view.getUint32(0, true),
    ask: { uid: view.getUint32(4, true), memoryMiB: view.getUint32(8, true), cores },
  };
}

export function encodeReply(number: number, answer: Reply): Uint8Array {
  const view = new DataView(new ArrayBuffer(answerBytes));
  const { estimate } = answer;
  view.setUint32(0, number, true);
  view.setUint8(4, answer.kind === "accepted" ? 0 : refusals.indexOf(answer.refusal) + 1);
  view.setUint32(5, answer.kind === "accepted" ? answer.reservation : 0, true);
  view.setFloat32(9, estimate.runnable, true);
  view.setUint32(13, estimate.cores, true);
  view.setFloat32(17, estimate.speed, true);
  view.setUint32(21, estimate.memoryTotalMiB, true);
  view.setUint32(25, Math.floor(estimate.memoryFreeMiB), true);
  view.setFloat32(29, estimate.serving, true);
  view.setUint32(33, estimate.jobsGuest, true);
  return bytesOf(view);
}

/** Decodes an ANSWER. Returns undefined if the message is malformed or its load estimate has impossible values. */
export function decodeReply(bytes: Uint8Array): { number: number; answer: Reply } | undefined {
  if (bytes.length !== answerBytes) return undefined;
  const view = viewOf(bytes);
  const estimate: Estimate = {
    runnable: view.getFloat32(9, true),
    cores: view.getUint32(13, true),
    speed: view.getFloat32(17, true),
    memoryTotalMiB: view.getUint32(21, true),
    memoryFreeMiB: view.getUint32(25, true),
    serving: view.getFloat32(29, true),
    jobsGuest: view.getUint32(33, true),
  };
  if (!(estimate.runnable >= 0 && estimate.serving >= 0 && estimate.speed > 0 && estimate.cores > 0))
    return undefined;
  const number = view.getUint32(0, true);
  const code = view.getUint8(4);
  if (code === 0)
    return { number, answer: { kind: "accepted", reservation: view.getUint32(5, true), estimate } };
  const refusal = refusals[code - 1];
  return refusal === undefined ? undefined : { number, answer: { kind: "refused", refusal, estimate } };
}

/** Encodes a RELEASE, an OFFER or a DECLINE. */
export function encodeNumber(number: number): Uint8Array {
  const view = new DataView(new ArrayBuffer(numberBytes));
  view.setUint32(0, number, true);
  return bytesOf(view);
}

export function decodeNumber(bytes: Uint8Array): number | undefined {
  return bytes.length === numberBytes ? viewOf(bytes).getUint32(0, true) : undefined;
}

export function encodeTurn({ queue, waitedMs }: Turn): Uint8Array {
  const view = new DataView(new ArrayBuffer(turnBytes));
  view.setUint32(0, queue, true);
  view.setFloat64(4, waitedMs, true);
  return bytesOf(view);
}

/** Decodes a TURN. Returns undefined if it is malformed. */
export function decodeTurn(bytes: Uint8Array): Turn | undefined {
  if (bytes.length !== turnBytes) return undefined;
  const view = viewOf(bytes);
  const waitedMs = view.getFloat64(4, true);
  return Number.isFinite(waitedMs) && waitedMs >= 0
    ? { queue: view.getUint32(0, true), waitedMs }
    : undefined;
}

/** Encodes the CLAIMS of a request. Returns undefined if it has none. */
export function encodeClaims({
  reservedCores = 0,
  reservesMemory,
  script,
  holds,
  isUrgent,
  isDetached,
}: Claims): Uint8Array | undefined {
  const flags = [reservesMemory, script !== undefined, holds, isUrgent, isDetached].reduce(
    (bits, isSet, bit) => (isSet === true ? bits | (1 << bit) : bits),
    0,
  );
  if (reservedCores === 0 && flags === 0) return undefined;
  const view = new DataView(new ArrayBuffer(claimsBytes));
  view.setUint32(0, reservedCores, true);
  view.setUint32(4, script ?? 0, true);
  view.setUint8(8, flags);
  return bytesOf(view);
}

/** Decodes CLAIMS. A malformed message has none. */
export function decodeClaims(bytes: Uint8Array): Claims {
  if (bytes.length < claimsBytes) return {};
  const view = viewOf(bytes);
  const [reservedCores, flags] = [view.getUint32(0, true), view.getUint8(8)];
  return {
    ...(reservedCores > 0 && { reservedCores }),
    ...((flags & 1) !== 0 && { reservesMemory: true }),
    ...((flags & 2) !== 0 && { script: view.getUint32(4, true) }),
    ...((flags & 4) !== 0 && { holds: true }),
    ...((flags & 8) !== 0 && { isUrgent: true }),
    ...((flags & 16) !== 0 && { isDetached: true }),
  };
}

function bytesOf(view: DataView): Uint8Array {
  return new Uint8Array(view.buffer);
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
