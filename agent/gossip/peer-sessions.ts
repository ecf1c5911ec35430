import type { GossipMessage } from "./message.ts";

type Acquaintance = {
  incarnation: number;
  counter: number;
  session: number;
  /** The time at which a handshake or entries were last sent to this peer. */
  sentAtMs: number;
};

/** If a peer ignored a message because it named the wrong session, the content is sent again, but only within this time. */
const owedForMs = 1000;

/**
 * Tracks the session and the latest message counter of each peer. A peer's incarnation and counter together only increase, across reboots
 * and agent restarts, so the latest values are enough to detect a replay. Reordered messages are dropped like replays, which is acceptable
 * because UDP can lose them anyway.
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
   * Records a received message. Returns true if the sender's session is new and a message was just sent to its
   * previous or unknown session, so that it missed that message.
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
