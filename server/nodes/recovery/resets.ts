import type { ClusterNode } from "../../state/model/node.ts";
import type { Policy } from "./policy.ts";

export type ResetsDeps = {
  /** Returns how long ago the machine was reset or powered on. Undefined if it is off or its BMC cannot tell. Never rejects. */
  resetAgoMs: (node: ClusterNode) => Promise<number | undefined>;
  /** Returns how long ago the node sent its last heartbeat. */
  heardAgoMs: (node: ClusterNode) => number | undefined;
};

/** BMCs without power respond only by a timeout, and must not fill the queue that commands use. */
const readsAtOnce = 8;

/** A BMC that reports the present time as that of the reset proves nothing. */
const youngestMs = 5000;

/**
 * Finds the silent nodes that cannot be running, because their BMCs report a reset after their last heartbeat, as after a power cut.
 * It admits them to power cycles in waves: `recovery.maxSilent` at first, and two more for each that returns.
 */
export class Resets {
  readonly #deps: ResetsDeps;
  readonly #proven = new Set<number>();
  readonly #admitted = new Set<number>();
  readonly #reading = new Set<number>();
  readonly #readMs = new Map<number, number>();
  #returned = 0;
  #admittedMs: number | undefined;

  constructor(deps: ResetsDeps) {
    this.#deps = deps;
  }

  has({ id }: ClusterNode): boolean {
    return this.#proven.has(id);
  }

  /** Returns true if the node's BMC should be read now. The power can return at any time, so it is read again after each silent time. */
  isDue({ id }: ClusterNode, { silentMs }: Policy, nowMs: number): boolean {
    if (this.#proven.has(id) || this.#reading.has(id) || this.#reading.size >= readsAtOnce) return false;
    return nowMs - (this.#readMs.get(id) ?? -Infinity) >= silentMs;
  }

  /** Reads the node's BMC. Returns true if it reports a reset after the last heartbeat, and at least `leastAgoMs` ago. */
  async read(node: ClusterNode, nowMs: number, leastAgoMs = youngestMs): Promise<boolean> {
    const { id } = node;
    this.#reading.add(id);
    this.#readMs.set(id, nowMs);
    const agoMs = await this.#deps.resetAgoMs(node);
    // The node may have returned during the request.
    if (!this.#reading.delete(id)) return false;
    const isProven = agoMs !== undefined && agoMs >= leastAgoMs && agoMs < (this.#deps.heardAgoMs(node) ?? 0);
    this.#proven[isProven ? "add" : "delete"](id);
    return isProven;
  }

  /** Returns true if the node may be cycled now. One node is admitted at a time, which limits the inrush current. */
  admit({ id }: ClusterNode, { maxSilent }: Policy, nowMs: number): boolean {
    if (this.#admitted.has(id)) return true;
    if (nowMs === this.#admittedMs || this.#admitted.size >= maxSilent + this.#returned) return false;
    this.#admittedMs = nowMs;
    this.#admitted.add(id);
    return true;
  }

  /** Frees the place of a node that was admitted, but has not been cycled. */
  release({ id }: ClusterNode): void {
    this.#admitted.delete(id);
  }

  /** Forgets a node whose absence has ended. */
  forget({ id }: ClusterNode, isUp: boolean): void {
    if (this.#admitted.delete(id) && isUp) this.#returned += 1;
    for (const each of [this.#proven, this.#reading, this.#readMs]) each.delete(id);
    if (this.#proven.size === 0) this.#returned = 0;
  }
}
