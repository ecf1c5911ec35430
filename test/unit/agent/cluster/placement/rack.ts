import { setImmediate as turn } from "node:timers/promises";
import type { KnownLoad } from "../../../../../common/contract.ts";
import type { Placed, PlacementMember, PlaceOptions } from "../../../../../agent/cluster/placement/deps.ts";
import { Placement } from "../../../../../agent/cluster/placement/placement.ts";
import type { PlacementRequest } from "../../../../../agent/cluster/placement/request.ts";
import { idleLoad } from "./views.ts";

/**
 * A simulated cluster with one `Placement` per node. They call each other directly, and the test controls their clock
 * and loads.
 */
export class Rack {
  readonly nodes: readonly Placement[];
  readonly members: PlacementMember[];
  readonly loads = new Map<number, Partial<KnownLoad>>();
  readonly asked: number[] = [];
  /** The number of times that a node's load has been looked up. */
  looks = 0;
  /** The members whose load is unknown. */
  readonly unheard = new Set<number>();
  readonly unreachable = new Set<number>();
  /** The members that cannot save the records of jobs. */
  readonly unsaved = new Set<number>();
  readonly clockOffsetsMs = new Map<number, number>();
  readonly #sleepers: (() => void)[] = [];
  nowMs = 1000;

  constructor(size: number) {
    const ids = Array.from({ length: size }, (_, at) => at + 1);
    this.members = ids.map((id) => ({ id, name: `n${id}`, guests: true, drained: false, rootJobs: false }));
    this.nodes = ids.map((own) => new Placement(this.#parts(own)));
  }

  node(id: number): Placement {
    const node = this.nodes[id - 1];
    if (node === undefined) throw new Error(`no node ${id}`);
    return node;
  }

  set(id: number, member: Partial<PlacementMember>): void {
    const before = this.members[id - 1];
    if (before !== undefined) this.members[id - 1] = { ...before, ...member };
  }

  place(
    from: number,
    request: Partial<PlacementRequest> = {},
    options: Partial<PlaceOptions> = {},
  ): Promise<Placed> {
    const whole = { cores: 1, best: false, uid: 1000, home: "prefer" as const, ...request };
    return this.node(from).place(whole, { signal: new AbortController().signal, ...options });
  }

  /** Advances the clock and wakes all sleeping placements, so that they retry. */
  async wake(ms = 250): Promise<void> {
    this.nowMs += ms;
    for (const wake of this.#sleepers.splice(0)) wake();
    await turn();
  }

  #load(id: number): KnownLoad {
    this.looks += 1;
    return { ...unheard, ...idleLoad(), id, ...this.loads.get(id) };
  }

  #parts(own: number): ConstructorParameters<typeof Placement>[0] {
    return {
      own,
      members: () => this.members,
      member: (id) => this.members[id - 1],
      load: (id) => (this.unheard.has(id) ? undefined : this.#load(id)),
      // The sample is not random: it always contains the nodes with the lowest IDs.
      some: (count) =>
        this.members
          .filter(({ id }) => id !== own)
          .slice(0, count)
          .map(({ id }) => this.#load(id)),
      ask: (member, ask) => {
        this.asked.push(member);
        if (this.unreachable.has(member) || this.unreachable.has(own))
          return Promise.reject(new Error("no connection"));
        const answer = this.node(member).answer(ask, own);
        return answer === undefined ? Promise.reject(new Error("not ready")) : Promise.resolve(answer);
      },
      release: (member, reservation) => this.node(member).release(reservation, own),
      offer: (member, queue) => {
        if (!this.unreachable.has(member)) queueMicrotask(() => this.node(member).offered(queue, own));
      },
      decline: (member, queue) => queueMicrotask(() => this.node(member).declined(queue, own)),
      knowsUser: (uid) => uid < 2000,
      canAdopt: () => !this.unsaved.has(own),
      // Each machine has its own clock.
      nowMs: () => this.nowMs + (this.clockOffsetsMs.get(own) ?? 0),
      chance: () => 0.5,
      sleep: (_, signal) => {
        const { promise, resolve, reject } = Promise.withResolvers<void>();
        this.#sleepers.push(resolve);
        signal.addEventListener("abort", () => reject(signal.reason as Error));
        return promise;
      },
    };
  }
}

const unheard = {
  incarnation: 1,
  sequence: 1,
  psiCpu: 0,
  psiIo: 0,
  jobsOwn: 0,
  freeSlots: 8,
  cpuBusy: 0,
  state: "alive" as const,
};
