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
 * Which requests the server accepts. With `finish`, the server completes exchanges in progress but drops new DISCOVERs.
 * Under overload an OFFER is often wasted work, because the full receive buffer drops the client's REQUEST. Accepting
 * every DISCOVER would therefore reduce throughput.
 */
export type Admission = "all" | "finish" | "none";

/**
 * The server counts as busy when more than this fraction of the receive buffer is in use. The value cannot be
 * lower, because the kernel frees buffer space in steps of up to a quarter of the buffer (udp_rmem_release).
 */
const busyBufferShare = 1 / 2;

/** Decides which requests to accept under this load. */
export function admissionFor(load: Load): Admission {
  if (load.commitsFull) return "none";
  if (load.commitsBehind || load.queuedBytes > load.queueBytes * busyBufferShare) return "finish";
  return "all";
}

/**
 * Returns true for a DISCOVER, which starts an exchange (RFC 2131). The packet is not decoded, because dropping it must
 * be cheap. Only the first option is checked, since clients normally put the message type (option 53) there. For a
 * DISCOVER that has option 53 elsewhere, the result is false, so that packet is not dropped.
 */
export function isDiscover(bytes: Uint8Array): boolean {
  return (
    bytes[headerBytes] === messageTypeCode &&
    bytes[headerBytes + 1] === 1 &&
    bytes[headerBytes + 2] === discover
  );
}

const messageTypeCode = 53;
const discover = 1;
