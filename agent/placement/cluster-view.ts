import { canRun } from "../../common/architecture.ts";
import type { KnownLoad } from "../../common/contract.ts";
import type { Choice, NodeView } from "./choose.ts";
import type { PlacementDeps, PlacementMember } from "./deps.ts";
import { type Estimate, headroomMiB } from "./estimate.ts";
import { passingRefusals, type PlacementRequest } from "./request.ts";
import type { Replies } from "./why.ts";

/** In a larger cluster, a choice looks at this many other nodes. The sample places jobs as well as all nodes do, at a constant cost (test/bench, placement). */
const lookedAt = 32;

/** If a job is confined to a smaller share of the cluster than this, all its nodes are looked at, because a sample would contain too few of them. */
const drawnShare = 1 / 4;

/** Limits the nodes that a job may run on. */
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

  /** Returns this node and a random sample of others. The result is empty if the cluster or the scope is so small that all nodes should be looked at. */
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

  /** Returns the most memory that any node could give to a job, in MiB, up to `enoughMiB`. */
  largestRoomMiB(enoughMiB: number, nowMs: number, { nodes, architecture = "any" }: Scope): number {
    let largestMiB = 0;
    for (const view of this.all(nowMs, nodes)) {
      const { load } = view;
      if (load === undefined || !canRun(view, architecture)) continue;
      largestMiB = Math.max(largestMiB, load.memoryTotalMiB - headroomMiB(load.memoryTotalMiB));
      // The first node is usually large enough, so the others need not be looked at.
      if (largestMiB >= enoughMiB) return enoughMiB;
    }
    return largestMiB;
  }

  /** Returns the most memory, in MiB, that a job could ever get on the nodes that may accept it later. Undefined: there is no such node. */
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

  /**
   * Returns the most memory, in MiB, that a job could get on one of the nodes that lacked memory for it. Returns undefined if there are none,
   * or if the end of a job could make room.
   */
  roomWithoutJobsMiB({ excluded }: Choice, nowMs: number): number | undefined {
    let largestMiB: number | undefined;
    for (const { id, refusal } of excluded) {
      const load = refusal === "memory" || refusal === "full" ? this.#parts.load(id, nowMs) : undefined;
      if (load === undefined) continue;
      if (load.jobsGuest + load.jobsOwn > 0) return undefined;
      if (refusal === "full") continue;
      largestMiB = Math.max(largestMiB ?? 0, load.memoryAvailableMiB - headroomMiB(load.memoryTotalMiB));
    }
    return largestMiB;
  }

  #viewOf(member: PlacementMember, load: KnownLoad | undefined, nowMs: number): NodeView {
    if (load === undefined) return { ...member, state: "alive" };
    const { state } = load;
    if (member.id !== this.#parts.own) return { ...member, state, load };
    return { ...member, state, load, now: this.#parts.estimate(load, nowMs) };
  }
}
