import type { GossipMessage } from "./message.ts";

type Acquaintance = {
  incarnation: number;
  counter: number;
  session: number;
  /** The time at which a handshake or entries were last sent to this peer. */
  sentAtMs: number;
};

/** A restarted peer ignores messages for its old session. Content is sent again if the new session is seen within this time. */
const owedForMs = 1000;

/**
 * Tracks the session and the latest message counter of each peer, to detect replays. The latest values are enough, because a peer's pair
 * of incarnation (boot number) and counter only increases. A reordered message is dropped like a replay, which is acceptable because UDP
 * can lose messages anyway.
 */
export class Acquaintances {
  readonly #known = new Map<number, Acquaintance>();

  /** Returns false if this message, or a later one from the same sender, was already received. */
  isNew({ from, fromIncarnation, counter }: GossipMessage): boolean {
    const known = this.#known.get(from);
    if (known === undefined) return true;
    if (fromIncarnation !== known.incarnation) return fromIncarnation > known.incarnation;
    return counter > known.counter;
  }

  /**
   * Records a received message. Returns true if the sender has ignored our recent message, because we did not know the sender's current
   * session when we sent it.
   */
  heard({ from, fromIncarnation, fromSession, counter }: GossipMessage, nowMs: number): boolean {
    const known = this.#known.get(from);
    const sentAtMs = known?.sentAtMs ?? -Infinity;
    this.#known.set(from, { incarnation: fromIncarnation, counter, session: fromSession, sentAtMs });
    return fromSession !== known?.session && nowMs - sentAtMs <= owedForMs;
  }

  /** Returns the peer's session, or 0 if it is unknown. */
  sessionOf(id: number): number {
    return this.#known.get(id)?.session ?? 0;
  }

  sent(id: number, nowMs: number): void {
    const known = this.#known.get(id);
    if (known !== undefined) known.sentAtMs = nowMs;
    else this.#known.set(id, { incarnation: 0, counter: -1, session: 0, sentAtMs: nowMs });
  }

  forget(isMember: (id: number) => boolean): void {
    for (const id of this.#known.keys()) if (!isMember(id)) this.#known.delete(id);
  }
}
