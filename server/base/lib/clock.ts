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

type Listener = (step: ClockStep) => void;

/** The state of `watchClock`. `offsetMs` is the system time minus the monotonic time at the last check. */
let watch: { offsetMs: number; listeners: Listener[] } | undefined;

/**
 * Counts from 1970-01-01 UTC. Use it for times that are shown or stored. While `watchClock` runs, a step takes effect only together with
 * the calls of its listeners, so no code compares a time from before the step with one from after it.
 */
export const systemClock: Clock = {
  nowMs: () => {
    const wallMs = Date.now();
    if (watch === undefined) return wallMs;
    const expectedMs = Math.round(monotonicClock.nowMs() + watch.offsetMs);
    return Math.abs(wallMs - expectedMs) < smallestStepMs ? wallMs : expectedMs;
  },
};

/**
 * Calls `listener` after each step of the system time, until the head stops. An object that holds times of `systemClock` and compares
 * them later moves them there. The listener must not throw. In a process without a running head, this function does nothing.
 */
export function onClockStep(listener: Listener): void {
  watch?.listeners.push(listener);
}

/** Watches for steps of the system time, until the returned function is called. The head calls this before it creates its objects. */
export function watchClock(): () => void {
  let startedAtMs = Date.now();
  const own: typeof watch = { offsetMs: startedAtMs - monotonicClock.nowMs(), listeners: [] };
  watch = own;
  const timer = setInterval(() => {
    const beforeMs = monotonicClock.nowMs();
    const offsetMs = Date.now() - beforeMs;
    // A pause of the process between the two readings would look like a step.
    if (monotonicClock.nowMs() - beforeMs > checkEveryMs) return;
    const [byMs, formerStartMs] = [Math.round(offsetMs - own.offsetMs), startedAtMs];
    own.offsetMs = offsetMs;
    if (Math.abs(byMs) < smallestStepMs) return;
    startedAtMs += byMs;
    const move = (atMs: number): number =>
      atMs >= formerStartMs ? atMs + byMs : Math.min(atMs, formerStartMs + byMs);
    for (const listener of own.listeners) listener({ byMs, move });
  }, checkEveryMs).unref();
  return () => {
    clearInterval(timer);
    if (watch === own) watch = undefined;
  };
}
