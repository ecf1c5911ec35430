/** The time, as an argument: decisions never read the system clock themselves. */
export type Clock = {
  /** Returns the time in milliseconds. */
  nowMs: () => number;
};

/** Counts from the start of the process and cannot be set. Use it for every time that is neither shown nor stored. */
export const monotonicClock: Clock = { nowMs: () => process.uptime() * 1000 };

/** A change of the system time while the head runs. */
export type ClockStep = {
  /** The size of the step. It is negative if the clock was set back. */
  byMs: number;
  /**
   * Converts a time from before the step, so that its age stays the same. A time from before the head's start may have come from a clock
   * that was right, so it changes only if it would now be later than that start.
   */
  move: (atMs: number) => number;
};

/** A smaller difference between the two clocks is not treated as a step. */
const smallestStepMs = 1000;
const checkEveryMs = 100;

/** The system time minus the monotonic time at the last check. It is set while `watchClock` runs. */
let offsetMs: number | undefined;

/**
 * Counts from 1970-01-01 UTC. Use it for times that are shown or stored. While `watchClock` runs, a step takes effect only together with
 * the call of its listener, so no code compares a time from before the step with one from after it.
 */
export const systemClock: Clock = {
  nowMs: () => {
    const wallMs = Date.now();
    if (offsetMs === undefined) return wallMs;
    const expectedMs = Math.round(monotonicClock.nowMs() + offsetMs);
    return Math.abs(wallMs - expectedMs) < smallestStepMs ? wallMs : expectedMs;
  },
};

/** Calls `onStep` whenever the system time is set, until the returned function is called. A process has one such listener at a time. */
export function watchClock(onStep: (step: ClockStep) => void): () => void {
  let startedAtMs = Date.now();
  let knownMs = startedAtMs - monotonicClock.nowMs();
  offsetMs = knownMs;
  const timer = setInterval(() => {
    const beforeMs = monotonicClock.nowMs();
    const measuredMs = Date.now() - beforeMs;
    // A pause of the process between the two readings would look like a step.
    if (monotonicClock.nowMs() - beforeMs > checkEveryMs) return;
    const [byMs, formerStartMs] = [Math.round(measuredMs - knownMs), startedAtMs];
    offsetMs = knownMs = measuredMs;
    if (Math.abs(byMs) < smallestStepMs) return;
    startedAtMs += byMs;
    const move = (atMs: number): number =>
      atMs >= formerStartMs ? atMs + byMs : Math.min(atMs, formerStartMs + byMs);
    onStep({ byMs, move });
  }, checkEveryMs).unref();
  return () => {
    clearInterval(timer);
    offsetMs = undefined;
  };
}
