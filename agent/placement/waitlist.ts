import { type Estimate, fits } from "./estimate.ts";
import type { JobNeeds, PlacementRefusal, Turn } from "./request.ts";

/** A queue of waiting jobs on the member `from`. */
export type RemoteQueue = { from: number; queue: number };

/** `sinceMs`: when the queue's first job was submitted, by this node's clock. */
type Entry = RemoteQueue & { needs: JobNeeds; sinceMs: number; untilMs: number; isOffered: boolean };

/** How long a queue stays on the list after its last request. */
export const listedMs = 15_000;

/** How long a slot is held for a queue whose home node does not reply to the offer. */
const offerMs = 1000;

/** The maximum number of queues. Only a broken submitter would cause more. */
const mostEntries = 4096;

/** Returns whether a job that gets this refusal is put on the node's waitlist. */
export function waitsInTurn(refusal: PlacementRefusal): boolean {
  return refusal === "full" || refusal === "memory";
}

/**
 * Records the queues whose first job this node has refused for lack of a slot or of memory, so that the oldest job gets
 * the next slot, whichever machine it comes from. A job for which the memory does not suffice holds up no other.
 */
export class Waitlist {
  readonly #entries = new Map<string, Entry>();

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /**
   * Records a request, and returns why it is refused: the node's own `refusal`, or "full" if an older job comes first. A
   * request without a turn is not ordered, because its job does not wait here or its agent cannot take offers.
   */
  admit(
    { turn, cores, memoryMiB }: JobNeeds & { turn?: Turn },
    from: number,
    {
      refusal,
      estimate,
      nowMs,
    }: { refusal: PlacementRefusal | undefined; estimate: Estimate; nowMs: number },
  ): PlacementRefusal | undefined {
    if (turn === undefined) return refusal;
    const key = keyOf({ from, queue: turn.queue });
    const wasListed = this.#entries.delete(key);
    const sinceMs = nowMs - turn.waitedMs;
    const isBehind = (this.#oldest(estimate, nowMs)?.sinceMs ?? Infinity) < sinceMs;
    const result = refusal ?? (isBehind ? "full" : undefined);
    // An accepted job may have others behind it, so its queue stays on the list until it declines an offer.
    const isListed = result === undefined ? wasListed : waitsInTurn(result);
    if (isListed && this.#entries.size < mostEntries) {
      const times = { sinceMs, untilMs: nowMs + listedMs };
      this.#entries.set(key, {
        from,
        queue: turn.queue,
        needs: { cores, memoryMiB },
        ...times,
        isOffered: false,
      });
    }
    return result;
  }

  /** Returns the queue that gets the next free slot, unless that queue has yet to reply to an offer. */
  nextOffer(estimate: Estimate, nowMs: number): RemoteQueue | undefined {
    const entry = this.#oldest(estimate, nowMs);
    if (entry === undefined || entry.isOffered) return undefined;
    entry.isOffered = true;
    entry.untilMs = nowMs + offerMs;
    return entry;
  }

  remove(queue: RemoteQueue): void {
    this.#entries.delete(keyOf(queue));
  }

  #oldest(estimate: Estimate, nowMs: number): Entry | undefined {
    this.#expire(nowMs);
    let oldest: Entry | undefined;
    for (const entry of this.#entries.values())
      if (entry.sinceMs < (oldest?.sinceMs ?? Infinity) && fits(estimate, entry.needs)) oldest = entry;
    return oldest;
  }

  /** A member that has ignored an offer loses all its entries, so that each of them does not hold the slot in turn. */
  #expire(nowMs: number): void {
    const entries = [...this.#entries.values()];
    const expired = entries.filter(({ untilMs }) => untilMs <= nowMs);
    const silent = new Set(expired.flatMap(({ from, isOffered }) => (isOffered ? [from] : [])));
    for (const entry of [...expired, ...entries.filter(({ from }) => silent.has(from))]) this.remove(entry);
  }
}

function keyOf({ from, queue }: RemoteQueue): string {
  return `${from} ${queue}`;
}
