import type { KnownLoad } from "../../common/contract.ts";
import type { NodeView } from "./choose.ts";
import { type Estimate, headroomMiB } from "./estimate.ts";
import type { PlacementMember, PlacementParts } from "./parts.ts";

/** So many others a choice looks at in a cluster that has more: it places as well as among all, and costs no more with 10,000 (test/bench, placement). */
const lookedAt = 32;

/** Nodes that a job is confined to are all looked at where they are a smaller share of the cluster: a draw from everybody has too few of them. */
const drawnShare = 1 / 4;

export type ViewParts = Pick<PlacementParts, "own" | "members" | "member" | "load" | "some"> & {
  /** What this node is like now, by what it has promised. */
  estimate: (load: KnownLoad, nowMs: number) => Estimate;
};

/** The cluster as choices look at it. */
export class ClusterView {
  readonly #parts: ViewParts;

  constructor(parts: ViewParts) {
    this.#parts = parts;
  }

  /** The own node and some others, drawn by lot. None: there are so few, or so few of these names, that all are looked at. */
  some(nowMs: number, names?: readonly string[]): NodeView[] {
    const { own, members, member, load, some } = this.#parts;
    const size = members().length;
    if (size <= lookedAt) return [];
    if (names !== undefined && names.length <= Math.max(lookedAt, size * drawnShare)) return [];
    const loads = [load(own, nowMs) ?? [], some(lookedAt, nowMs)].flat();
    return loads.flatMap((known) => {
      const of = member(known.id);
      return of === undefined ? [] : this.#viewOf(of, known, nowMs);
    });
  }

  /** Everybody, or everybody of these names. */
  *all(nowMs: number, names?: readonly string[]): Generator<NodeView> {
    const { members, load } = this.#parts;
    const named = names === undefined ? undefined : new Set(names);
    for (const member of members())
      if (named?.has(member.name) !== false) yield this.#viewOf(member, load(member.id, nowMs), nowMs);
  }

  /** What a node could give to a job at most, in MiB; `enoughMiB` where one has as much. */
  largestRoomMiB(enoughMiB: number, nowMs: number, names?: readonly string[]): number {
    let largestMiB = 0;
    for (const { load } of this.all(nowMs, names)) {
      if (load === undefined) continue;
      largestMiB = Math.max(largestMiB, load.memoryTotalMiB - headroomMiB(load.memoryTotalMiB));
      // Mostly the first: nobody else need be looked at.
      if (largestMiB >= enoughMiB) return enoughMiB;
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
