/** Limits a log to one line for each key in an interval. */
export class RepeatFilter {
  readonly #intervalMs: number;
  readonly #maxKeys: number;
  readonly #logged = new Map<string | number, { atMs: number; repeats: number }>();

  /** Keys can come from the network, so the filter forgets them all when it would hold more than `maxKeys`. */
  constructor(intervalMs: number, maxKeys = 1000) {
    this.#intervalMs = intervalMs;
    this.#maxKeys = maxKeys;
  }

  /** Returns true if a line with this key is to be logged now, and then starts its interval. */
  allows(key: string | number, nowMs: number): boolean {
    if (this.isRepeat(key, nowMs)) return false;
    this.startInterval(key, nowMs);
    return true;
  }

  /** Returns true and counts a repeat if the key's interval is running. Setting the clock far back ends the interval. */
  isRepeat(key: string | number, nowMs: number): boolean {
    const logged = this.#logged.get(key);
    if (logged === undefined || Math.abs(nowMs - logged.atMs) >= this.#intervalMs) return false;
    logged.repeats += 1;
    return true;
  }

  /** Records that a line was logged. Returns the number of repeats since the key's previous line. */
  startInterval(key: string | number, nowMs: number): number {
    const previous = this.#logged.get(key);
    if (previous === undefined && this.#logged.size >= this.#maxKeys) this.#logged.clear();
    this.#logged.set(key, { atMs: nowMs, repeats: 0 });
    return previous?.repeats ?? 0;
  }
}
