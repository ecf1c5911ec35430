import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import { pause } from "./timers.ts";

type Timing<Result> =
  /** The time from one start to the next. A start is skipped while the previous run lasts. */
  | { intervalMs: number }
  /** The time from the end of a run to the next start. A function gets the run's result, or undefined if there is none. */
  | { pauseMs: number | ((result: Result | undefined) => number) };

type Options<Result> = Timing<Result> & {
  /** Starts the first run before `every` returns. By default, it waits like the later ones. */
  now?: true;
  /** Ends the loop, as `stop` does. */
  signal?: AbortSignal;
  log: Log;
  /** The message for a run that throws. It is logged again only for another error, or after a success. */
  failure: string;
  level?: "warn";
};

export type Loop = {
  /** Returns the error of the last run, if that has failed. */
  error: () => string | undefined;
  /** Starts no more runs, aborts the signal of the current one and waits for it. Never rejects. */
  stop: () => Promise<void>;
};

/** Runs `work` periodically, never twice at the same time. The loop keeps the process alive until it is stopped. */
export function every<Result>(
  options: Options<Result>,
  work: (signal: AbortSignal) => Result | Promise<Result>,
): Loop {
  const stopping = new AbortController();
  const signal = options.signal ? AbortSignal.any([options.signal, stopping.signal]) : stopping.signal;
  let lastError: string | undefined;

  async function attempt(): Promise<Result | undefined> {
    try {
      const result = await work(signal);
      lastError = undefined;
      return result;
    } catch (error) {
      // An error after the stop is usually caused by it.
      if (messageOf(error) !== lastError && !signal.aborted)
        options.log[options.level ?? "error"]({ error: messageOf(error) }, options.failure);
      lastError = messageOf(error);
      return undefined;
    }
  }

  async function repeat(): Promise<void> {
    if (!options.now) await pause(delayMs(options, undefined, 0), signal);
    while (!signal.aborted) {
      const startedMs = performance.now();
      const result = await attempt();
      await pause(delayMs(options, result, performance.now() - startedMs), signal);
    }
  }

  const ended = repeat();
  return {
    error: () => lastError,
    stop: () => {
      stopping.abort();
      return ended;
    },
  };
}

function delayMs<Result>(timing: Timing<Result>, result: Result | undefined, runMs: number): number {
  if ("intervalMs" in timing) return timing.intervalMs - (runMs % timing.intervalMs);
  return typeof timing.pauseMs === "number" ? timing.pauseMs : timing.pauseMs(result);
}
