import type { GossipMessage } from "./message.ts";

type Acquaintance = {
  incarnation: number;
  counter: number;
  session: number;
  /** When it was last told something. */
  sentAtMs: number;
};

/** For so long what somebody could not take in, not having been named by its session, is worth saying again. */
const owedForMs = 1000;

/**
 * What a member knows of the others' messages: which of them it has had, and for which life of theirs its own have to be.
 * Every member's counters only grow, from boot to boot and from one start of its agent to the next; so one number tells what is new from
 * what somebody recorded and sends again. Messages that overtook each other are lost with the replayed, as datagrams may be.
 */
export class Acquaintances {
  readonly #known = new Map<number, Acquaintance>();

  /** False: it, or one later, has been heard before. */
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

  /** 0: not known. */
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
