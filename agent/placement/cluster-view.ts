import { canRun } from "../../common/architecture.ts";
import type { KnownLoad } from "../../common/contract.ts";
import type { Choice, NodeView } from "./choose.ts";
import type { PlacementDeps, PlacementMember } from "./deps.ts";
import { type Estimate, headroomMiB } from "./estimate.ts";
import type { PlacementRequest } from "./request.ts";

/** So many others a choice looks at in a cluster that has more: it places as well as among all, and costs no more with 10,000 (test/bench, placement). */
const lookedAt = 32;

/** Nodes that a job is confined to are all looked at where they are a smaller share of the cluster: a draw from everybody has too few of them. */
const drawnShare = 1 / 4;

/** Limits the nodes that a job may run on. */
type Scope = Pick<PlacementRequest, "nodes" | "architecture">;

type ViewDeps = Pick<PlacementDeps, "own" | "members" | "member" | "load" | "some"> & {
  /** What this node is like now, by what it has promised. */
  estimate: (load: KnownLoad, nowMs: number) => Estimate;
};

/** The cluster as choices look at it. */
export class ClusterView {
  readonly #parts: ViewDeps;

  constructor(parts: ViewDeps) {
    this.#parts = parts;
  }

  /** The own node and some others, chosen at random. None: there are so few, or so few in the scope, that all are looked at. */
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

  /** Everybody, or everybody of these names. */
  *all(nowMs: number, names?: readonly string[]): Generator<NodeView> {
    const { members, load } = this.#parts;
    const named = names === undefined ? undefined : new Set(names);
    for (const member of members())
      if (named?.has(member.name) !== false) yield this.#viewOf(member, load(member.id, nowMs), nowMs);
  }

  /** What a node could give to a job at most, in MiB; `enoughMiB` where one has as much. */
  largestRoomMiB(enoughMiB: number, nowMs: number, { nodes, architecture = "any" }: Scope): number {
    let largestMiB = 0;
    for (const view of this.all(nowMs, nodes)) {
      const { load } = view;
      if (load === undefined || !canRun(view, architecture)) continue;
      largestMiB = Math.max(largestMiB, load.memoryTotalMiB - headroomMiB(load.memoryTotalMiB));
      // Mostly the first: nobody else need be looked at.
      if (largestMiB >= enoughMiB) return enoughMiB;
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
