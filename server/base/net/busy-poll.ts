/** The longest wait for one datagram. */
const waitMs = 0.1;

/** After this long, other sockets and timers get their turn. */
const turnMs = 1;

/** With a client that is always too slow, one wait in this many is still tried. */
const maxSkips = 255;

export type BusyPollDeps = {
  isWanted: () => boolean;
  /** Handles the datagrams that have arrived, and returns whether there were any. */
  read: () => boolean;
  nowMs: () => number;
};

/**
 * Keeps reading a socket after a reply instead of sleeping, because waking the CPU takes about as long as a fast client's whole round
 * trip. Each wait that ends without a datagram doubles the number of replies after which there is no wait.
 */
export class BusyPoll {
  readonly #deps: BusyPollDeps;
  #penalty = 0;
  #skips = 0;

  constructor(deps: BusyPollDeps) {
    this.#deps = deps;
  }

  run(): void {
    const { isWanted, read, nowMs } = this.#deps;
    if (!isWanted()) return;
    if (this.#skips > 0) {
      this.#skips -= 1;
      return;
    }
    const startMs = nowMs();
    for (let atMs = startMs, repliedMs = startMs; atMs - startMs < turnMs && isWanted();) {
      const hasRead = read();
      atMs = nowMs();
      if (hasRead) {
        repliedMs = atMs;
        this.#penalty = 0;
      } else if (atMs - repliedMs >= waitMs) {
        this.#penalty = Math.min(2 * this.#penalty + 1, maxSkips);
        this.#skips = this.#penalty;
        return;
      }
    }
  }
}
