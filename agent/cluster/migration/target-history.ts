import type { DeclineCode } from "./protocol.ts";

/** Remembers the nodes to which one job could not move, so that each attempt starts with the most promising ones. */
export class TargetHistory {
  /** The number of the latest failed move to each node. */
  readonly #failures = new Map<number, number>();
  readonly #otherCpus = new Set<number>();
  #count = 0;

  /** Whether a move has failed for another reason than the target's CPU. */
  get hasFailed(): boolean {
    return this.#count > 0;
  }

  /** Records that a node has declined the job, or that a move which it had `accepted` has failed. */
  record(id: number, code: DeclineCode | undefined, accepted: boolean): void {
    if (code === "cpu") this.#otherCpus.add(id);
    else if (accepted) {
      this.#otherCpus.delete(id);
      this.#failures.set(id, (this.#count += 1));
    }
  }

  hasOtherCpu(id: number): boolean {
    return this.#otherCpus.has(id);
  }

  /** Returns the untried targets in their order, then the failed ones from the oldest failure on, then those with another CPU. */
  sorted<Target extends { id: number }>(targets: readonly Target[]): Target[] {
    const rank = ({ id }: Target): number =>
      this.#otherCpus.has(id) ? this.#count + 1 : (this.#failures.get(id) ?? 0);
    return targets.toSorted((left, right) => rank(left) - rank(right));
  }
}
