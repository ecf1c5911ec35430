import { headerBytes } from "./packet.ts";

/** The server's backlog at the moment a datagram arrives. */
export type Load = {
  /** Bytes in the socket's receive buffer. `queueBytes` is the size of that buffer. */
  queuedBytes: number;
  queueBytes: number;
  /** True if requests arrive faster than the disk commits their leases. */
  commitsBehind: boolean;
  commitsFull: boolean;
};

/**
 * Which requests the server accepts. With `finish`, it completes exchanges in progress but starts no new ones. An OFFER
 * is wasted work if a full buffer later drops the REQUEST, and that waste makes throughput fall as load rises.
 */
export type Admission = "all" | "finish" | "none";

/**
 * The share of the receive buffer above which the server counts as behind. It cannot be lower, because the kernel
 * releases buffer space in steps of up to a quarter (udp_rmem_release).
 */
const behindShare = 1 / 2;

/** Decides which requests to accept under this load. */
export function admissionFor(load: Load): Admission {
  if (load.commitsFull) return "none";
  if (load.commitsBehind || load.queuedBytes > load.queueBytes * behindShare) return "finish";
  return "all";
}

/**
 * Returns true for a DISCOVER, which starts an exchange (RFC 2131). The packet is not decoded, because dropping must be
 * cheap. Clients put option 53 first; a DISCOVER that has it elsewhere is simply not dropped.
 */
export function beginsExchange(bytes: Uint8Array): boolean {
  return (
    bytes[headerBytes] === messageTypeCode &&
    bytes[headerBytes + 1] === 1 &&
    bytes[headerBytes + 2] === discover
  );
}

const messageTypeCode = 53;
const discover = 1;
