import { LoadTable } from "../../agent/cluster/gossip/table.ts";
import type { PlacementMember } from "../../agent/cluster/placement/deps.ts";
import { Placement } from "../../agent/cluster/placement/placement.ts";
import { idleLoad } from "../simulate-cluster/cluster.ts";
import { someEntry, wireEntries } from "../support/cluster/gossip-entries.ts";

const batches = 100;
const perBatch = 50;
/** Jobs that run at a time. */
const running = 28;

/**
 * Processor time of one choice, in microseconds, by a member that knows all of the given number of nodes, as the head has: the agent's table and placement,
 * with loads that are new every fifty jobs. Those who are asked agree at once.
 */
export async function measureChoice(nodes: number): Promise<number> {
  let nowMs = 100_000;
  const members = Array.from({ length: nodes + 1 }, (_each, id): PlacementMember => {
    return { id, name: `n${id}`, guests: true, drained: false, rootJobs: false };
  });
  const table = new LoadTable({ own: 0 });
  const load = { ...someEntry, ...idleLoad, cores: 4 };
  const placement = placementOf(table, members, () => nowMs);
  const signal = new AbortController().signal;
  const ends: (() => void)[] = [];
  let spentUs = 0;
  for (let batch = 0; batch < batches; batch += 1) {
    const entries = members
      .slice(1)
      .map(({ id }) => ({ ...load, id, sequence: batch + 1, runnable: (id * 7919) % 300 }));
    table.merge(wireEntries(entries), nowMs, () => true);
    table.setOwn({ ...load, id: 0, sequence: batch + 1, runnable: 400 }, nowMs);
    const before = process.cpuUsage();
    for (let job = 0; job < perBatch; job += 1) {
      nowMs += 2;
      const request = { cores: 1, best: false, uid: 1000, home: "prefer" } as const;
      const placed = await placement.place(request, { signal });
      if (placed.kind === "node") ends.push(placed.end);
      if (placed.kind === "home") ends.push(() => placed.job.end(nowMs));
      if (ends.length > running) ends.shift()?.();
    }
    const { user, system } = process.cpuUsage(before);
    // V8 compiles in the first half.
    if (batch >= batches / 2) spentUs += user + system;
  }
  return spentUs / (batches / 2) / perBatch;
}

function placementOf(table: LoadTable, members: readonly PlacementMember[], clock: () => number): Placement {
  const estimate = {
    runnable: 0,
    cores: 4,
    speed: 1,
    memoryTotalMiB: 4096,
    memoryFreeMiB: 3072,
    serving: 0,
    jobsGuest: 0,
  };
  return new Placement({
    own: 0,
    members: () => members,
    member: (id) => members[id],
    load: (id, nowMs) => table.get(id, nowMs),
    some: (count, nowMs) => table.some(count, Math.random, nowMs),
    ask: () => Promise.resolve({ kind: "accepted", reservation: 1, estimate }),
    release: () => undefined,
    offer: () => undefined,
    decline: () => undefined,
    knowsUser: () => true,
    canAdopt: () => true,
    nowMs: clock,
    chance: Math.random,
    sleep: () => Promise.resolve(),
  });
}
