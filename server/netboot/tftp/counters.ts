import type { DecodeCode } from "../../base/lib/errors.ts";

/** Totals since the server started. Only `active` and `waiting` are current values. */
export type TftpCounters = {
  /** Transfers under way. */
  active: number;
  /** Requests that are queued for a transfer slot. */
  waiting: number;
  requests: number;
  /** Retransmitted requests that arrived while the original was being served. */
  duplicates: number;
  /** Requests that had to wait because of a limit. */
  waited: number;
  /** Requests refused for a temporary reason, such as a full queue. */
  busy: number;
  writesRefused: number;
  refused: number;
  done: number;
  aborted: number;
  failed: number;
  /** Bytes that clients have acknowledged. */
  bytes: number;
  /** Windows that were sent again. */
  repeats: number;
  /** Datagrams that the kernel failed to send or receive. */
  socketErrors: number;
  /** Hits and misses of the chunk cache. */
  chunkHits: number;
  chunkMisses: number;
  /**
   * Dropped datagrams, by reason. An "unexpected" one is well formed, but not served on its UDP port. A "stray" one
   * belongs to no active transfer, such as a late ACK.
   */
  dropped: Record<DecodeCode | "unexpected" | "stray", number>;
};

export function zeroCounters(): TftpCounters {
  return {
    active: 0,
    waiting: 0,
    requests: 0,
    duplicates: 0,
    waited: 0,
    busy: 0,
    writesRefused: 0,
    refused: 0,
    done: 0,
    aborted: 0,
    failed: 0,
    bytes: 0,
    repeats: 0,
    socketErrors: 0,
    chunkHits: 0,
    chunkMisses: 0,
    dropped: { truncated: 0, "bad-value": 0, unsupported: 0, "too-long": 0, unexpected: 0, stray: 0 },
  };
}
