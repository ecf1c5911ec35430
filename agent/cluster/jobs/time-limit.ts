import { constants } from "node:os";
import { bootClockMs } from "../gossip/clock.ts";
import { decodeTimes, type RunTimes } from "../local/frames.ts";
import type { JobEnd } from "../records/ledger.ts";
import { timedOut } from "./job-end.ts";

/** A job is killed this long after SIGTERM (GRACE_PERIOD_MS of agent/native/common/leftovers.h). */
const graceMs = 3000;

/** The job's node gets this time to enforce the limit, so that the job does not get each signal twice. */
const nodesTurnMs = graceMs + 1000;

/** Node runs a longer timer at once. */
const longestTimerMs = 2 ** 31 - 1;

/**
 * Follows the times of one run of an attached job on its home node. The job's node enforces `--timeout`, and reports the times before the exit.
 * If it does neither, the home node stops the job itself.
 */
export class RunClock {
  readonly #startedAtMs = bootClockMs();
  readonly #signal: (signal: number) => void;
  #timer: NodeJS.Timeout | undefined;
  #hasExpired = false;
  #times: RunTimes | undefined;

  constructor(timeoutMs: number | undefined, signal: (signal: number) => void) {
    this.#signal = signal;
    if (timeoutMs !== undefined) this.#await(this.#startedAtMs + timeoutMs + nodesTurnMs);
  }

  /** Takes the payload of the frame `times`. */
  take(payload: Uint8Array): void {
    this.#times = decodeTimes(payload);
  }

  cancel(): void {
    clearTimeout(this.#timer);
  }

  /** Adds the times and the reason to the run's result, or replaces it if the run has timed out. */
  complete(end: JobEnd): JobEnd {
    const times = this.#times;
    const explained = times === undefined || times.reason === "" ? end : { ...end, reason: times.reason };
    const result = (times?.timedOut ?? this.#hasExpired) ? timedOut(explained) : explained;
    if (times?.startedAtMs === undefined) return result;
    // The node has another clock, so only the duration counts. This agent may have learned of the start late.
    const ranMs = times.endedAtMs - times.startedAtMs;
    const endedAtMs = Math.min(this.#startedAtMs + ranMs, bootClockMs());
    return { ...result, startedAtMs: endedAtMs - ranMs, endedAtMs };
  }

  #await(deadlineMs: number): void {
    const leftMs = Math.max(0, deadlineMs - bootClockMs());
    const next = (): void => (leftMs > longestTimerMs ? this.#await(deadlineMs) : this.#expire());
    this.#timer = setTimeout(next, Math.min(leftMs, longestTimerMs)).unref();
  }

  #expire(): void {
    const { SIGTERM, SIGCONT, SIGKILL } = constants.signals;
    this.#hasExpired = true;
    this.#timer = setTimeout(this.#signal, graceMs, SIGKILL).unref();
    this.#signal(SIGTERM);
    this.#signal(SIGCONT);
  }
}
