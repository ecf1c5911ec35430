import { messageOf } from "./errors.ts";
import type { Log } from "./log.ts";
import type { Work, WorkMonitor } from "./work-monitor.ts";

/** Follows work that is tried again and again. It logs each new error, and the work is one of the head's problems until it succeeds. */
export class RepeatedWork implements Work {
  readonly failure: string;
  readonly isWrite: boolean;
  /** The error of the last attempt, if that has failed. */
  error: string | undefined;
  readonly #log: Log;
  readonly #monitor: WorkMonitor | undefined;

  /** `isPeriodic` promises an attempt. Until that has ended, a failure from before the head's start may still continue. */
  constructor(log: Log, failure: string, { isWrite = false, isPeriodic = false } = {}) {
    this.#log = log;
    this.#monitor = log.reportsTo;
    this.failure = failure;
    this.isWrite = isWrite;
    if (isPeriodic) this.#monitor?.untried.add(this);
  }

  failed(cause: unknown): void {
    const error = messageOf(cause);
    if (error !== this.error) this.#log.error({ error }, this.failure);
    this.error = error;
    this.#monitor?.failing.add(this);
    this.#monitor?.untried.delete(this);
  }

  /** Ends the failure, because the work has succeeded or will not be tried again. */
  clear(): void {
    if (this.error !== undefined) this.#monitor?.failing.delete(this);
    this.#monitor?.untried.delete(this);
    this.error = undefined;
  }

  /** Makes one attempt, and returns its result, or undefined if it fails. An error after `signal` is usually caused by it, and is ignored. */
  async attempt<Result>(
    work: () => Result | Promise<Result>,
    signal?: AbortSignal,
  ): Promise<Result | undefined> {
    try {
      const result = await work();
      this.clear();
      return result;
    } catch (error) {
      if (signal?.aborted !== true) this.failed(error);
      return undefined;
    }
  }
}
