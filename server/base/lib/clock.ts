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

/**
 * An object that holds times of `systemClock` and compares them later. Its method moves them, and must not throw.
 * `server/wiring/clock-steps.ts` lists these objects.
 */
export type ClockStepListener = { onClockStep: (step: ClockStep) => void };

/** A smaller difference between the two clocks is not treated as a step. */
const smallestStepMs = 1000;
const checkEveryMs = 100;

/** The state of `watchClock`. `offsetMs` is the system time minus the monotonic time at the last check. */
let watch: { offsetMs: number } | undefined;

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

export type ClockWatch = {
  /** Calls the listeners after each step. A step since the start of the watch is reported too. */
  notify: (listeners: readonly ClockStepListener[]) => void;
  stop: () => void;
};

/** Starts to watch for steps of the system time. The head calls this before it creates the listeners, which read `systemClock`. */
export function watchClock(): ClockWatch {
  let startedAtMs = Date.now();
  const own = { offsetMs: startedAtMs - monotonicClock.nowMs() };
  watch = own;
  let timer: NodeJS.Timeout | undefined;

  function check(listeners: readonly ClockStepListener[]): void {
    const beforeMs = monotonicClock.nowMs();
    const offsetMs = Date.now() - beforeMs;
    // A pause of the process between the two readings would look like a step.
    if (monotonicClock.nowMs() - beforeMs > checkEveryMs) return;
    const byMs = Math.round(offsetMs - own.offsetMs);
    own.offsetMs = offsetMs;
    if (Math.abs(byMs) < smallestStepMs) return;
    const formerStartMs = startedAtMs;
    startedAtMs += byMs;
    const move = (atMs: number): number =>
      atMs >= formerStartMs ? atMs + byMs : Math.min(atMs, formerStartMs + byMs);
    for (const listener of listeners) listener.onClockStep({ byMs, move });
  }

  return {
    notify: (listeners) => {
      clearInterval(timer);
      timer = setInterval(check, checkEveryMs, listeners).unref();
    },
    stop: () => {
      clearInterval(timer);
      if (watch === own) watch = undefined;
    },
  };
}
