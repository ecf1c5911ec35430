import { setImmediate as turn } from "node:timers/promises";
import type { Placed, PlacementMember } from "../../agent/cluster/placement/deps.ts";
import { Placement } from "../../agent/cluster/placement/placement.ts";
import type { RunningJob } from "../../agent/cluster/placement/reserve.ts";
import { randomFrom } from "../../server/features/test-beds/simulate/random.ts";
import { idleLoad, SimulatedCluster } from "./cluster.ts";
import { EventQueue } from "./event-queue.ts";
import { SimulatedMachine, type SimulatedMachineOptions, type Work } from "./machine.ts";

/** How a submitter picks a node. `ours` runs the agent's own code; the others are the textbook's, and know what gossip knows. */
export type Policy = "ours" | "random" | "round robin" | "two choices";

export type JobClusterOptions = {
  nodes: number;
  policy: Policy;
  seed: number;
  architecture?: (id: number) => "amd64" | "arm64";
  machine?: (id: number) => Partial<SimulatedMachineOptions>;
};

/** `sizeMs`: on an idle processor of the reference. Without `memoryMiB` nobody says what it needs. */
export type SimulatedJob = { sizeMs: number; memoryMiB?: number };

/** Before anything is submitted everybody has heard of everybody, or of as many as its table keeps. */
function warmUpMs(nodes: number): number {
  if (nodes < 1000) return 20_000;
  return nodes < 10_000 ? 8000 : 4000;
}

/**
 * Jobs on a simulated cluster: gossip with its codec and merging, placement with its questions and promises are the agent's own code; machines
 * and the clock are not. Questions take no time, which on a network is a fifth of a millisecond.
 */
export class JobCluster {
  readonly cluster: SimulatedCluster;
  readonly machines: ReadonlyMap<number, SimulatedMachine>;
  readonly chance: () => number;
  readonly #policy: Policy;
  readonly #members: readonly PlacementMember[];
  readonly #placements: ReadonlyMap<number, Placement>;
  readonly #events = new EventQueue();
  readonly #never = new AbortController().signal;
  #round = 0;

  constructor({ nodes, policy, seed, architecture, machine = () => ({}) }: JobClusterOptions) {
    this.#policy = policy;
    this.chance = randomFrom(seed + 7919);
    const load = (id: number, nowMs: number) => this.#load(id, nowMs);
    this.cluster = new SimulatedCluster({ nodes, head: false, seed, load });
    const { ids } = this.cluster;
    this.machines = new Map(ids.map((id) => [id, new SimulatedMachine(machine(id))]));
    this.#members = ids.map((id) => ({
      id,
      name: `n${id}`,
      ...(architecture && { architecture: architecture(id) }),
      guests: true,
      drained: false,
      rootJobs: false,
    }));
    this.cluster.start();
    this.#placements = new Map(ids.map((id) => [id, this.#placement(id)]));
    this.cluster.runFor(warmUpMs(nodes));
  }

  get nowMs(): number {
    return this.cluster.nowMs;
  }

  at(atMs: number, run: () => void): void {
    this.#events.add(atMs, run);
  }

  /** Goes on until nothing is left to happen but gossip. */
  async run(): Promise<void> {
    while (this.#events.nextAtMs < Infinity) {
      this.cluster.runFor(Math.max(0, this.#events.nextAtMs - this.nowMs));
      this.#events.take()?.();
      // Whatever was asked is answered before the clock goes on.
      await turn();
    }
  }

  /** Resolves with the time it took, from now on, when the job has ended. */
  async submit(from: number, job: SimulatedJob): Promise<number> {
    const beganMs = this.nowMs;
    const place = await this.#place(from, job);
    const { promise, resolve } = Promise.withResolvers<void>();
    const work: Work = { leftMs: job.sizeMs, memoryMiB: 0, done: resolve };
    const machine = this.#machine(place.id);
    machine.start(work, this.nowMs);
    this.#awaitNext(place.id);
    this.#takeMemory(machine, work, job, place.running);
    await promise;
    const tookMs = this.nowMs - beganMs;
    place.running?.end(this.cluster.nowOf(place.id));
    place.end();
    return tookMs;
  }

  /** A job has what it needs at some moment of its life, not at once. */
  #takeMemory(
    machine: SimulatedMachine,
    work: Work,
    { sizeMs, memoryMiB = 0 }: SimulatedJob,
    running: RunningJob | undefined,
  ): void {
    if (memoryMiB === 0) return;
    this.at(this.nowMs + this.chance() * sizeMs, () => {
      work.memoryMiB = memoryMiB;
      if (machine.work.has(work)) machine.noteMemory();
      if (running !== undefined) running.usedMiB = memoryMiB;
    });
  }

  async #place(from: number, job: SimulatedJob): Promise<Place> {
    const { ids } = this.cluster;
    const nothing = (): undefined => undefined;
    const chosen = (id: number): Place => ({ id, running: undefined, end: nothing });
    const any = (): number => ids[Math.floor(this.chance() * ids.length)] ?? from;
    switch (this.#policy) {
      case "ours":
        return await this.#placeOurs(from, job);
      case "random":
        return chosen(any());
      case "round robin":
        this.#round += 1;
        return chosen(ids[this.#round % ids.length] ?? from);
      case "two choices": {
        const runnable = (id: number): number =>
          this.cluster.table(from).get(id, this.cluster.nowOf(from))?.runnable ?? 0;
        const [first, second] = [any(), any()];
        return chosen(runnable(first) <= runnable(second) ? first : second);
      }
    }
  }

  async #placeOurs(from: number, { memoryMiB }: SimulatedJob): Promise<Place> {
    const placement = this.#placements.get(from) as Placement;
    const request = { cores: 1, best: false, uid: 1000, home: "prefer" } as const;
    for (;;) {
      const placed: Placed = await placement.place(
        { ...request, ...(memoryMiB === undefined ? {} : { memoryMiB }) },
        { signal: this.#never },
      );
      if (placed.kind === "home") {
        const { job } = placed;
        // Its end is counted by the job's own.
        return { id: from, running: job, end: () => undefined };
      }
      if (placed.kind === "nowhere") throw new Error(placed.message);
      const running = this.#placements.get(placed.member)?.claim(placed.reservation, from);
      if (running !== undefined) return { id: placed.member, running, end: placed.end };
      placed.end();
    }
  }

  #placement(own: number): Placement {
    return new Placement({
      own,
      members: () => this.#members,
      member: (id) => this.#members[id - 1],
      load: (id, nowMs) => this.cluster.table(own).get(id, nowMs),
      some: (count, nowMs) => this.cluster.table(own).some(count, this.chance, nowMs),
      ask: async (member, ask) => {
        const answer = this.#placements.get(member)?.answer(ask, own);
        if (answer === undefined) throw new Error(`no answer of ${member}`);
        return answer;
      },
      release: (member, reservation) => this.#placements.get(member)?.release(reservation, own),
      offer: (member, queue) => this.#placements.get(member)?.offered(queue, own),
      decline: (member, queue) => this.#placements.get(member)?.declined(queue, own),
      knowsUser: () => true,
      canAdopt: () => true,
      nowMs: () => this.cluster.nowOf(own),
      chance: this.chance,
      sleep: (ms) => {
        const { promise, resolve } = Promise.withResolvers<void>();
        this.at(this.nowMs + ms, resolve);
        return promise;
      },
    });
  }

  #load(id: number, nowMs: number) {
    const machine = this.machines.get(id);
    const placement = this.#placements?.get(id);
    if (machine === undefined || placement === undefined) return idleLoad;
    const { memoryOwedMiB, ...jobs } = placement.ownJobs();
    return {
      ...idleLoad,
      ...jobs,
      runnable: machine.sampleRunnable(nowMs),
      speed: Math.round(machine.speed * 100),
      memoryTotalMiB: machine.memoryMiB,
      memoryAvailableMiB: Math.max(0, machine.memoryMiB - machine.usedMiB - memoryOwedMiB),
    };
  }

  /** Looks again when the next job of a machine will be done, as far as is known now. */
  #awaitNext(id: number): void {
    const machine = this.#machine(id);
    const atMs = machine.nextMs;
    if (atMs === Infinity) return;
    this.at(atMs, () => {
      // Jobs have come since: another look is due later.
      if (machine.nextMs > this.nowMs + 1e-6 && machine.nextMs !== atMs) return;
      const done = machine.takeDone(this.nowMs);
      for (const one of done) one.done();
      this.#awaitNext(id);
    });
  }

  #machine(id: number): SimulatedMachine {
    const machine = this.machines.get(id);
    if (machine === undefined) throw new Error(`there is no machine ${id}`);
    return machine;
  }
}

type Place = { id: number; running: RunningJob | undefined; end: () => void };
