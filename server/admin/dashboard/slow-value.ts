import { setTimeout as sleep } from "node:timers/promises";

type Entry<T> = { value: T | undefined; askedAtMs: number; isPending: boolean };

/** A page waits this long for a first value. A later update of the page brings it otherwise. */
const waitMs = 100;

/** Caches values that another machine may take seconds to provide, so that no page waits for it. */
export class SlowValues<T> {
  readonly #maxAgeMs: number;
  readonly #entries = new Map<string, Entry<T>>();

  constructor(maxAgeMs: number) {
    this.#maxAgeMs = maxAgeMs;
  }

  /** Returns the latest value, or undefined if there is none yet. Calls `load` if the value is old and no call is pending. */
  async get(key: string, load: () => Promise<T>): Promise<T | undefined> {
    const nowMs = performance.now();
    for (const [each, { askedAtMs, isPending }] of this.#entries)
      if (!isPending && nowMs - askedAtMs > 3 * this.#maxAgeMs) this.#entries.delete(each);
    const entry = this.#entries.get(key) ?? { value: undefined, askedAtMs: -Infinity, isPending: false };
    this.#entries.set(key, entry);
    if (entry.isPending || nowMs - entry.askedAtMs < this.#maxAgeMs) return entry.value;
    entry.isPending = true;
    const finish = (value: T | undefined): void =>
      void Object.assign(entry, { value, askedAtMs: performance.now(), isPending: false });
    const loading = load().then(finish, () => finish(undefined));
    if (entry.value === undefined) await Promise.race([loading, sleep(waitMs)]);
    return entry.value;
  }
}
