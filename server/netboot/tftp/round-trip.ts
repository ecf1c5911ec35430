/** Smoothed round-trip time and its variation (RFC 6298 section 2). */
export type RoundTrip = { smoothedMs: number; variationMs: number };

export type Patience = {
  /**
   * The minimum retransmission timeout. Boot ROMs that write to slow memory or run in an emulator stall for tens of
   * milliseconds. An early retransmission is harmless, but wastes a block.
   */
  floorMs: number;
  /**
   * The timeout before the first round-trip measurement. It is half of the 1 s that RFC 6298 section 2.1 sets for the
   * internet. It doubles after each loss, so losing the first reply three times costs 3.5 s instead of 7 s.
   */
  initialMs: number;
  /** The maximum retransmission timeout. */
  ceilingMs: number;
  /** The number of unanswered retransmissions after which the transfer fails. */
  repeats: number;
  /** The time limit for a whole transfer, however slowly its client reads. */
  totalMs: number;
};

/** Starting at 0.05 s, 11 retransmissions take 31 s, which is longer than a switch port needs to come back up. */
export const defaultPatience: Patience = {
  floorMs: 50,
  initialMs: 500,
  ceilingMs: 5000,
  repeats: 11,
  totalMs: 30 * 60_000,
};

/** Updates the round-trip estimate with one sample (RFC 6298 sections 2.2 and 2.3). */
export function measure(previous: RoundTrip | undefined, sampleMs: number): RoundTrip {
  if (previous === undefined) return { smoothedMs: sampleMs, variationMs: sampleMs / 2 };
  const deviationMs = Math.abs(previous.smoothedMs - sampleMs);
  return {
    variationMs: 0.75 * previous.variationMs + 0.25 * deviationMs,
    smoothedMs: 0.875 * previous.smoothedMs + 0.125 * sampleMs,
  };
}

/**
 * Returns true if a retransmission was acknowledged within the usual round-trip time. The original was then lost, and
 * the path is no slower than measured. A slow client's ACK for the original comes much later, so its backoff stays.
 */
export function isPrompt(trip: RoundTrip | undefined, elapsedMs: number): boolean {
  return trip !== undefined && elapsedMs <= 2 * trip.smoothedMs + 5;
}

/**
 * Returns the retransmission timeout. `doublings` counts the timeouts since the last valid sample (RFC 6298 section
 * 5.5).
 */
export function waitMs(trip: RoundTrip | undefined, doublings: number, patience: Patience): number {
  const baseMs =
    trip === undefined
      ? patience.initialMs
      : Math.max(patience.floorMs, trip.smoothedMs + 4 * trip.variationMs);
  return Math.min(patience.ceilingMs, baseMs * 2 ** Math.min(doublings, 16));
}
