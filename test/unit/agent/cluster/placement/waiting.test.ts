import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { JobTicket } from "../../../../../agent/cluster/jobs/job-ticket.ts";
import type { Placed } from "../../../../../agent/cluster/placement/deps.ts";
import { estimateOf } from "../../../../../agent/cluster/placement/estimate.ts";
import type { PlacementRequest } from "../../../../../agent/cluster/placement/request.ts";
import { Rack } from "./rack.ts";
import { idleLoad } from "./views.ts";

/** Creates a cluster with plenty of memory, and helpers that submit jobs on n1 and record where they start. */
function scene(size: number) {
  const rack = new Rack(size);
  for (const { id } of rack.members)
    rack.loads.set(id, { memoryTotalMiB: 65_536, memoryAvailableMiB: 60_000 });
  const started: { number: number; node: string; placed: Placed }[] = [];
  let last = 0;
  const submit = async (count: number, request: Partial<PlacementRequest> = {}): Promise<void> => {
    for (let index = 0; index < count; index += 1) {
      const number = ++last;
      void rack.place(1, request).then((placed) => {
        if (placed.kind === "node") rack.node(placed.member).claim(placed.reservation, 1);
        return started.push({ number, node: placed.kind === "node" ? placed.name : placed.kind, placed });
      });
    }
    await turn();
  };
  const shares = (): number[] =>
    [...Map.groupBy(started, ({ node }) => node).values()].map((on) => on.length);
  const endOneAtHome = async (index: number): Promise<void> => {
    const { placed } = started.filter(({ node }) => node === "home")[index] ?? assert.fail();
    if (placed.kind === "home") placed.job.end(rack.nowMs);
    await turn();
  };
  return { rack, started, submit, shares, endOneAtHome };
}

for (const size of [4, 8, 14]) {
  test(`simultaneous jobs spread evenly in a cluster of ${size} machines`, async () => {
    for (const each of [1, 2, 3]) {
      const jobs = scene(size);
      await jobs.submit(each * size);
      assert.deepEqual(jobs.shares(), Array<number>(size).fill(each));
      // Jobs with home: "avoid" spread evenly over the remote machines.
      const recipes = scene(size);
      await recipes.submit(each * (size - 1), { home: "avoid" });
      assert.deepEqual(recipes.shares(), Array<number>(size - 1).fill(each));
    }
  });
}

test("the end of a sleeping job does not hide a new job from the load estimate", () => {
  const slept = { cores: 1, memoryMiB: 1, startedAtMs: 0, endedAtMs: 9000 };
  assert.equal(
    estimateOf(idleLoad(), [slept, { cores: 1, memoryMiB: 1, startedAtMs: 9000 }], 9000).runnable,
    1,
  );
});

test("waiting jobs start in order when slots become free", async () => {
  const { rack, started, submit, shares, endOneAtHome } = scene(4);
  await submit(2000);
  await rack.wake();
  assert.deepEqual(shares(), [8, 8, 8, 8]);
  [rack.looks, rack.asked.length] = [0, 0];
  await rack.wake();
  // A retry queries at most three nodes, even with almost 2,000 waiting jobs.
  assert.ok(rack.looks < 30 && rack.asked.length <= 3, `${rack.looks} looks`);
  for (const index of [0, 1, 2]) await endOneAtHome(index);
  assert.deepEqual(
    started.slice(32).map(({ number }) => number),
    [33, 34, 35],
  );
});

test("jobs that wait for the home node do not delay other jobs", async () => {
  const { started, submit } = scene(2);
  await submit(20, { nodes: ["n1"] });
  await submit(1);
  assert.deepEqual([started.length, started.at(-1)?.node], [9, "n2"]);
});

test("a job that waits for memory does not delay smaller jobs", async () => {
  const { started, submit } = scene(1);
  await submit(1, { memoryMiB: 61_000 });
  await submit(9);
  assert.equal(started.length, 8);
  // A job that is too large for every node is rejected at once.
  await submit(1, { memoryMiB: 70_000 });
  assert.equal(started.at(-1)?.node, "nowhere");
});

test("a job is rejected, not queued, if only blocked or dead nodes have enough memory", async () => {
  const rack = new Rack(3);
  rack.loads.set(2, { memoryTotalMiB: 65_536 }).set(3, { memoryTotalMiB: 65_536, state: "dead" });
  rack.set(2, { guests: false });
  assert.equal((await rack.place(1, { memoryMiB: 4096 })).kind, "nowhere");
});

test("urgent jobs can exceed a node's job limit", async () => {
  const { rack, started, submit } = scene(3);
  rack.set(3, { jobLimit: 1 });
  await submit(17);
  await rack.wake();
  // A job with wait: "now" may exceed the default limit, but not the configured limit of n3.
  for (const name of ["n1", "n2", "n3"]) await submit(1, { wait: "now", nodes: [name] });
  const ticket = new JobTicket();
  await submit(1, { nodes: ["n3"] });
  await submit(1, { nodes: ["n3"], ticket });
  assert.equal(started.length, 20);
  // A running job now depends on job 22, so job 22 may exceed the configured limit too.
  ticket.markNeeded();
  await turn();
  assert.deepEqual(
    started.slice(17).map(({ number, node }) => `${number} ${node}`),
    ["18 home", "19 n2", "20 nowhere", "22 n3"],
  );
});

test("a job with home: 'avoid' starts on a full home node ahead of waiting jobs", async () => {
  const { started, submit } = scene(1);
  await submit(20);
  await submit(1, { home: "avoid" });
  assert.deepEqual([started.at(-1)?.number, started.at(-1)?.node], [21, "home"]);
});

test("cancelling a placed job releases its unclaimed reservation", async () => {
  const rack = new Rack(2);
  const placed = await rack.place(1, { nodes: ["n2"] });
  assert.ok(placed.kind === "node");
  placed.end();
  assert.equal(rack.node(2).jobsReport().guests, 0);
});

test("detached jobs pass over a node that cannot save their records, or wait for it without blocking attached ones", async () => {
  const { rack, started, submit } = scene(3);
  rack.unsaved.add(2);
  await submit(2, { nodes: ["n2", "n3"], isDetached: true });
  await submit(5, { nodes: ["n2"], isDetached: true });
  await submit(1, { nodes: ["n2"] });
  assert.deepEqual(started.map(({ number, node }) => `${number} ${node}`).sort(), ["1 n3", "2 n3", "8 n2"]);
  rack.asked.length = 0;
  await rack.wake();
  assert.deepEqual(rack.asked, [2]);
  rack.unsaved.clear();
  await rack.wake();
  assert.deepEqual(
    started.slice(3).map(({ number }) => number),
    [3, 4, 5, 6, 7],
  );
});
