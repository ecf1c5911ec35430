/**
 * Heartbeats, which replace the reports of a node while only its load changes. Part of the contract (contract.ts).
 *
 * A head that accepts them adds `Provision-Heartbeats: NODE-ID RUN SPREAD` to its response to a report. SPREAD is the number of seconds
 * that the head needs for a report from every node. The agent then sends a `Heartbeat` in
 * each report interval to the UDP port with the number of the HTTP port, and the head returns a `HeartbeatReply`. A datagram is:
 *
 *     kind (1 byte) | node ID (4 bytes, big-endian) | JSON | the first 16 bytes of the HMAC-SHA-256 of the bytes before
 *
 * The key is the digest of the node's credential, so a datagram contains no readable secret. Receivers ignore unknown fields.
 */
import { timingSafeEqual } from "node:crypto";
import type { Load } from "./contract.ts";
import { keyedDigest } from "./keyed-digest.ts";

export const heartbeatsHeader = "Provision-Heartbeats";

export type Heartbeat = {
  /** The random ID of the head's process. With `sequence`, it makes a recorded heartbeat useless, also after a restart of the head. */
  run: string;
  /** Increases with every heartbeat of a boot. */
  sequence: number;
  /** The `uptimeSeconds` of the last accepted report, whose other fields are still true. */
  basedOn: number;
  uptimeSeconds: number;
  load: Load;
  /** Replaces `updates.version` of that report. */
  filesVersion?: string | undefined;
  /** This requests a delta (delta.ts) from that version of the member list, which the head announced last. */
  membersBase?: string | undefined;
  /** The node's wall clock, for the health check `clock`. */
  clockMs?: number | undefined;
};

export type HeartbeatReply = {
  /** If this differs from the heartbeat's, the head has ignored the heartbeat, and the agent repeats it with this value. */
  run: string;
  /** The sequence number of the heartbeat. */
  sequence: number;
  /** Leads from the heartbeat's version of the member list to the current one (sealed-delta.ts), if the change is small. */
  membersDelta?: string | undefined;
} & HeartbeatOutcome;

/**
 * `current`: the response to the last report still applies, with these versions. `report`: the agent must send a report now.
 * `wait`: the head has no report of the node, and will ask for one when it has time.
 */
export type HeartbeatOutcome =
  | { next: "current"; membersVersion: string; filesVersion?: string | undefined }
  | { next: "report" | "wait" };

/** The kind is authenticated, so that a datagram cannot be reflected to its sender. */
const kinds = { heartbeat: 1, reply: 2 } as const;
type Kind = keyof typeof kinds;

const headerBytes = 5;
const tagBytes = 16;

export function encodeDatagram(
  kind: Kind,
  nodeId: number,
  message: Heartbeat | HeartbeatReply,
  key: string,
): Buffer {
  const json = JSON.stringify(message);
  const end = headerBytes + Buffer.byteLength(json);
  const bytes = Buffer.allocUnsafe(end + tagBytes);
  bytes.writeUInt8(kinds[kind], 0);
  bytes.writeUInt32BE(nodeId, 1);
  bytes.write(json, headerBytes);
  bytes.set(tagOf(bytes.subarray(0, end), key), end);
  return bytes;
}

/** Returns the node ID that a datagram claims, which selects the key. Returns undefined if the datagram is too short. */
export function claimedNodeId(bytes: Buffer): number | undefined {
  return bytes.length > headerBytes + tagBytes ? bytes.readUInt32BE(1) : undefined;
}

/** Returns the parsed JSON of an authentic datagram of this kind, and otherwise undefined. */
export function decodeDatagram(kind: Kind, bytes: Buffer, key: string): unknown {
  if (claimedNodeId(bytes) === undefined || bytes[0] !== kinds[kind]) return undefined;
  const end = bytes.length - tagBytes;
  if (!timingSafeEqual(tagOf(bytes.subarray(0, end), key), bytes.subarray(end))) return undefined;
  try {
    return JSON.parse(bytes.toString("utf8", headerBytes, end));
  } catch {
    return undefined;
  }
}

function tagOf(bytes: Buffer, key: string): Buffer {
  return Buffer.from(keyedDigest(key, bytes).slice(0, 2 * tagBytes), "hex");
}
