/** The waits and time limits of power requests. Tests shorten them. */
export type PowerTiming = {
  /** The time limit for reading the state. */
  statusMs: number;
  /** The time limit for a change, and for each action of a site's program other than `status`. */
  changeMs: number;
  /** The time that a cycle keeps for powering on. The limit is extended if powering off has left less. */
  powerOnMs: number;
  /** The time limit for one Redfish request, or for one `status` of a site's program. */
  requestMs: number;
  /** The wait before a state is read again or a failed request is repeated. */
  pollMs: number;
  /** The time after which a request that was accepted, but has had no effect, is sent again. */
  settleMs: number;
};

export const powerTiming: PowerTiming = {
  statusMs: 20_000,
  changeMs: 90_000,
  powerOnMs: 30_000,
  requestMs: 25_000,
  pollMs: 1000,
  settleMs: 15_000,
};

/** The time limit for the inventory of one BMC, which takes many requests. */
export const inventoryMs = 180_000;

/** A deadline that can be postponed. */
export class TimeLimit {
  readonly #controller = new AbortController();
  readonly #startMs = performance.now();
  #endMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(ms: number) {
    this.allowAtLeast(ms);
  }

  /** Aborted when the time is up. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Returns the text of the error for an expired limit. */
  message(): string {
    return `the BMC did not finish within ${Math.round((this.#endMs - this.#startMs) / 1000)} s`;
  }

  elapsedMs(): number {
    return performance.now() - this.#startMs;
  }

  allowAtLeast(ms: number): void {
    if (this.#endMs - performance.now() < ms) this.#endIn(ms);
  }

  /** Allows a step at least `stepMs`. Afterwards the former deadline applies again, but no sooner than in `restMs`. */
  async extendFor<T>(stepMs: number, restMs: number, step: () => Promise<T>): Promise<T> {
    const formerEndMs = this.#endMs;
    this.allowAtLeast(stepMs);
    const result = await step();
    this.#endIn(Math.max(formerEndMs - performance.now(), restMs));
    return result;
  }

  #endIn(ms: number): void {
    this.#endMs = performance.now() + ms;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.expire(), ms);
  }

  expire(): void {
    this.#endMs = Math.min(this.#endMs, performance.now());
    this.#controller.abort();
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }
}
