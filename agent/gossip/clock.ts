/**
 * Milliseconds since the kernel started (CLOCK_MONOTONIC), with fractions: the clock of gossip. It never jumps, goes on when the agent
 * restarts, and so gives sequences and counters that only grow.
 */
export function bootClockMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
