/** Counted at most between two looks; they are half a second apart. */
export const longestListenedMs = 1000;

/**
 * For how long each of the nodes that are up has been silent, so that finding the silent ones costs nothing while none is.
 * Only time in which the head could have heard them counts: not that in which it stood still, nor what its clock was set by.
 */
export class HeardOrder {
  /** By node, what `#listenedMs` was when it was heard, the longest silent first. */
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

  /** Those not heard for `limitMs`, `most` of them at most, the longest silent first. */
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
