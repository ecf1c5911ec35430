import { canRun } from "../../../common/architecture.ts";
import type { KnownLoad } from "../../../common/contract.ts";
import type { Choice, NodeView } from "./choose.ts";
import type { PlacementDeps, PlacementMember } from "./deps.ts";
import { type Estimate, headroomMiB } from "./estimate.ts";
import { passingRefusals, type PlacementRequest } from "./request.ts";
import type { Replies } from "./why.ts";

/**
 * The size of the random sample of nodes that is considered in a large cluster. A sample places jobs as well as a
 * search of all nodes does, and takes constant time (see the placement benchmark in test/bench).
 */
const lookedAt = 32;

/**
 * If less than this fraction of the nodes may run a job, no random sample is used, because a sample would contain too
 * few of those nodes.
 */
const drawnShare = 1 / 4;

/** The fields of a request that restrict which nodes may run the job. */
type Scope = Pick<PlacementRequest, "nodes" | "architecture">;

type ViewDeps = Pick<PlacementDeps, "own" | "members" | "member" | "load" | "some"> & {
  /** Returns this node's current load, including its reservations. */
  estimate: (load: KnownLoad, nowMs: number) => Estimate;
};

/** Provides the nodes and loads from which placement chooses. */
export class ClusterView {
  readonly #parts: ViewDeps;

  constructor(parts: ViewDeps) {
    this.#parts = parts;
  }

  /**
   * Returns this node and a random sample of other nodes. Returns an empty list if the cluster is small or the job is
   * restricted to few nodes; the caller must then consider all nodes.
   */
  some(nowMs: number, { nodes: names, architecture = "any" }: Scope): NodeView[] {
    const { own, members, member, load, some } = this.#parts;
    const size = members().length;
    if (size <= lookedAt) return [];
    if (names !== undefined && names.length <= Math.max(lookedAt, size * drawnShare)) return [];
    const loads = [load(own, nowMs) ?? [], some(lookedAt, nowMs)].flat();
    const views = loads.flatMap((known) => {
      const of = member(known.id);
      return of === undefined ? [] : this.#viewOf(of, known, nowMs);
    });
    return views.filter((view) => canRun(view, architecture)).length < views.length * drawnShare ? [] : views;
  }

  /** Yields all members, or those with these names. */
  *all(nowMs: number, names?: readonly string[]): Generator<NodeView> {
    const { members, load } = this.#parts;
    const named = names === undefined ? undefined : new Set(names);
    for (const member of members())
      if (named?.has(member.name) !== false) yield this.#viewOf(member, load(member.id, nowMs), nowMs);
  }

  /**
   * Returns the memory, in MiB, that the largest permitted node has for jobs: the node's total memory minus the
   * headroom for the system. The result is capped at `enoughMiB`.
   */
  largestRoomMiB(
    enoughMiB: number,
    nowMs: number,
    { nodes, architecture = "any", leavesHome }: Scope & Pick<PlacementRequest, "leavesHome">,
  ): number {
    let largestMiB = 0;
    for (const view of this.all(nowMs, nodes)) {
      const { load } = view;
      if (leavesHome !== undefined && view.id === this.#parts.own) continue;
      if (load === undefined || !canRun(view, architecture)) continue;
      largestMiB = Math.max(largestMiB, load.memoryTotalMiB - headroomMiB(load.memoryTotalMiB));
      // Stop early. The first node is usually large enough, so the others need not be checked.
      if (largestMiB >= enoughMiB) return enoughMiB;
    }
    return largestMiB;
  }

  /**
   * Returns the memory, in MiB, that the largest node has for jobs when it is empty. Nodes that rejected the job for a
   * permanent reason, such as being drained, do not count. Returns undefined if no node remains.
   */
  capacityMiB({ ranked, excluded }: Choice, answers: Replies, nowMs: number): number | undefined {
    let largestMiB: number | undefined;
    for (const node of [...ranked, ...excluded]) {
      const verdict = answers.get(node.id) ?? node;
      if ("refusal" in verdict && !passingRefusals.has(verdict.refusal)) continue;
      const totalMiB = this.#parts.load(node.id, nowMs)?.memoryTotalMiB;
      if (totalMiB !== undefined) largestMiB = Math.max(largestMiB ?? 0, totalMiB - headroomMiB(totalMiB));
    }
    return largestMiB;
  }

  /** Returns the nodes that have enough memory in all, the least busy first. */
  largeEnough(ids: readonly number[], memoryMiB: number, nowMs: number): number[] {
    return ids
      .flatMap((id) => this.#parts.load(id, nowMs) ?? [])
      .filter(({ memoryTotalMiB }) => memoryMiB <= memoryTotalMiB - headroomMiB(memoryTotalMiB))
      .toSorted((left, right) => left.runnable / left.cores - right.runnable / right.cores)
      .map(({ id }) => id);
  }

  #viewOf(member: PlacementMember, load: KnownLoad | undefined, nowMs: number): NodeView {
    if (load === undefined) return { ...member, state: "alive" };
    const { state } = load;
    if (member.id !== this.#parts.own) return { ...member, state, load };
    return { ...member, state, load, now: this.#parts.estimate(load, nowMs) };
  }
}
