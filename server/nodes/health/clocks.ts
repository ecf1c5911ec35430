/** A delay on the network or in the head also looks like a slow clock, so this many heartbeats in a row must agree. */
export const clockHeartbeats = 15;

/** Finds the nodes whose clocks differ from the head's. It stores nothing for a node whose clock is right. */
export class Clocks {
  readonly #wrong = new Map<number, { heartbeats: number; message: string | undefined }>();

  /** Records how far a node's clock is ahead of the head's. Returns true if that changes `problemOf`. */
  observe(nodeId: number, offsetMs: number, limitSeconds: number): boolean {
    const before = this.#wrong.get(nodeId);
    if (Math.abs(offsetMs) <= limitSeconds * 1000)
      return this.#wrong.delete(nodeId) && before?.message !== undefined;
    const heartbeats = (before?.heartbeats ?? 0) + 1;
    const direction = offsetMs > 0 ? "ahead of" : "behind";
    const message =
      heartbeats < clockHeartbeats ? undefined : `more than ${limitSeconds} s ${direction} the head's clock`;
    this.#wrong.set(nodeId, { heartbeats, message });
    return message !== before?.message;
  }

  /** Restores a failure that an earlier process of the head has found. */
  restore(nodeId: number, message: string): void {
    this.#wrong.set(nodeId, { heartbeats: clockHeartbeats, message });
  }

  problemOf(nodeId: number): string | undefined {
    return this.#wrong.get(nodeId)?.message;
  }
}
