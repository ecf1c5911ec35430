/** The longest normal gap between two checks for silent nodes. Extra time means that the head was paused, and is not counted as silence. */
export const longestListenedMs = 1000;

/**
 * Tracks how long each running node has sent no report. Pauses of the head and jumps of its clock do not count, because the node has
 * not caused them. The nodes are sorted by their last report, so that finding the silent ones is fast.
 */
export class HeardOrder {
  /** Maps each node ID to the value of `#listenedMs` at its last report. The node that has been silent longest comes first. */
  readonly #heardMs = new Map<number, number>();
  #listenedMs = 0;
  #lastMs: number | undefined;

  hear(nodeId: number, nowMs: number): void {
    this.#listen(nowMs);
    this.#heardMs.delete(nodeId);
    this.#heardMs.set(nodeId, this.#listenedMs);
  }

  forget(nodeId: number): void {
    this.#heardMs.delete(nodeId);
  }

  has(nodeId: number): boolean {
    return this.#heardMs.has(nodeId);
  }

  /** Returns up to `most` nodes that have been silent for at least `limitMs`, the longest silence first. */
  silentFor(
    limitMs: number,
    nowMs: number,
    most = Number.POSITIVE_INFINITY,
  ): { nodeId: number; silentMs: number }[] {
    this.#listen(nowMs);
    const silent: { nodeId: number; silentMs: number }[] = [];
    for (const [nodeId, heardMs] of this.#heardMs) {
      const silentMs = this.#listenedMs - heardMs;
      if (silentMs < limitMs || silent.length >= most) break;
      silent.push({ nodeId, silentMs });
    }
    return silent;
  }

  #listen(nowMs: number): void {
    const passedMs = nowMs - (this.#lastMs ?? nowMs);
    this.#listenedMs += Math.min(Math.max(passedMs, 0), longestListenedMs);
    this.#lastMs = nowMs;
  }
}
