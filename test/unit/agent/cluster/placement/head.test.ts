import assert from "node:assert/strict";
import { test } from "node:test";
import type { Placed } from "../../../../../agent/cluster/placement/deps.ts";
import { Rack } from "./rack.ts";

/** n1 is an idle head that is larger than the only node, n2. */
function headAndNode(): Rack {
  const rack = new Rack(2);
  rack.set(1, { role: "head", guests: false });
  rack.loads.set(1, { cores: 64, memoryTotalMiB: 65_536, memoryAvailableMiB: 60_000 });
  rack.loads.set(2, { cores: 2, memoryTotalMiB: 4096, memoryAvailableMiB: 3900 });
  return rack;
}

/** Returns where a job is after `ms`, or `waiting`. */
async function after(rack: Rack, ms: number, placing: Promise<Placed>): Promise<string> {
  await rack.wake(0);
  await rack.wake(ms);
  return (await Promise.race([placing, Promise.resolve({ kind: "waiting" })])).kind;
}

test("an idle head runs no job that a busy node can run", async () => {
  const rack = headAndNode();
  rack.loads.set(2, { runnable: 30 });
  for (const request of [{}, { best: true }, { wait: "now" }])
    assert.equal((await rack.place(1, request)).kind, "node");
  assert.equal((await rack.place(1, { home: "allow", nodes: ["n1", "n2"] })).kind, "home");
});

test("a job from the head waits for a node that lacks memory, is silent or is unreachable", async () => {
  const causes = [
    (rack) => rack.loads.set(2, { memoryAvailableMiB: 0 }),
    (rack) => rack.loads.set(2, { state: "suspect" }),
    (rack) => rack.unreachable.add(2),
  ];
  for (const cause of causes) {
    const rack = headAndNode();
    cause(rack);
    const placing = rack.place(1);
    assert.equal(await after(rack, 60_000, placing), "waiting");
    rack.loads.delete(2);
    rack.unreachable.clear();
    assert.equal(await after(rack, 60_000, placing), "node");
  }
});

test("the head runs a job that no living node permits or fits, and gives the reason", async () => {
  const cases = [
    [{ cores: 8, reservesCores: true }, {}, {}, /needs 8 cores/],
    [{ memoryMiB: 8000 }, {}, {}, /needs 8000 MiB/],
    [{ uid: 0 }, {}, {}, /n2 does not accept jobs from this user$/],
    [{}, { drained: true }, {}, /job: n2 is drained$/],
    [{}, {}, { state: "dead" }, /n2 is dead$/],
  ];
  for (const [request, member, load, reason] of cases) {
    const rack = headAndNode();
    rack.set(2, member);
    Object.assign(rack.loads.get(2), load);
    const placed = await rack.place(1, request);
    assert.equal(placed.kind, "home");
    assert.match(placed.reason, reason);
  }
});

test("an estimate of memory does not send a job to the head", async () => {
  const rack = headAndNode();
  rack.node(1).remember(1000, "fit", 4000);
  assert.equal((await rack.place(1, {}, { command: "fit" })).kind, "node");
});

test("an agent that has just started waits briefly for the nodes' first reports", async () => {
  for (const expected of ["node", "home"]) {
    const rack = headAndNode();
    rack.unheard.add(2);
    const placing = rack.place(1);
    assert.equal(await after(rack, 1000, placing), "waiting");
    if (expected === "node") rack.unheard.clear();
    assert.equal(await after(rack, 10_000, placing), expected);
  }
});
