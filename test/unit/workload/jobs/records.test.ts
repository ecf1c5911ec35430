import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { bob, handOver, recordsScene } from "../../../support/jobs/records-scene.ts";

const success = { outcome: "exited", status: 0 } as const;

test("a job has one record, in whichever order its machines report", async (t) => {
  const { startAgent, pass, cutOff, records } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  for (const late of ["n1", "n2"]) {
    cutOff.add(late);
    const id = n1.submit(late);
    await pass(500);
    handOver(id, n1, n2, "n2");
    await pass(2000);
    n2.ledger.end(id, { outcome: "exited", status: 3, cpuSeconds: 1.5, peakMemoryBytes: 4096 });
    await pass(500);
    cutOff.clear();
    await pass(12_000);
    const [{ sequence: _, submittedAtMs, startedAtMs, endedAtMs, ...record }, ...others] = await records({
      id,
    });
    assert.deepEqual(others, []);
    assert.deepEqual([startedAtMs - submittedAtMs, endedAtMs - startedAtMs], [500, 2000]);
    assert.deepEqual(record, {
      id,
      uid: 1000,
      user: "ada",
      command: ["/opt/simulate", "secret"],
      directory: "/home/ada",
      home: "n1",
      nodes: ["n2"],
      state: "ended",
      outcome: "exited",
      status: 3,
      cpuSeconds: 1.5,
      peakMemoryBytes: 4096,
    });
  }
});

test("a job is lost with the machine that holds it, and with no other", async (t) => {
  const { startAgent, pass, powerOff, restartHead, results, records } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  n1.submit("waiting");
  n1.ledger.start(n1.submit("attached", { detached: false }), "n2");
  handOver(n1.submit("detached"), n1, n2, "n2");
  await pass(1500);
  await powerOff("n1");
  restartHead();
  await pass(30_000);
  assert.deepEqual(await results(), ["n1:attached running", "n1:detached running", "n1:waiting waiting"]);
  await pass(400_000);
  assert.deepEqual(await results(), ["n1:attached lost", "n1:detached running", "n1:waiting lost"]);
  assert.equal((await records({ id: "n1:waiting" }))[0].reason, "n1 stopped responding");
});

test("a boot, a removal and an unconfirmed handover each end a record as lost", async (t) => {
  const { startAgent, stopAgent, pass, state, inventory, results } = await recordsScene(t);
  const [n1, n2, n3] = ["n1", "n2", "n3"].map(startAgent);
  n1.submit("booted");
  n2.submit("removed");
  await pass(300);
  await Promise.all([stopAgent("n1"), stopAgent("n2")]);
  state.phases.set("n1", "kernel");
  await inventory.removeNodes({ range: "n2" });
  await pass(100);
  state.phases.clear();
  n3.ledger.handOver(n3.submit("handed"), "n1");
  await pass(300);
  assert.deepEqual(await results(), ["n1:booted lost", "n2:removed lost", "n3:handed running"]);
  await pass(200_000);
  assert.equal((await results()).at(-1), "n3:handed lost");
});

test("the report of a node that was only cut off replaces lost", async (t) => {
  const { startAgent, pass, state, cutOff, results, said } = await recordsScene(t);
  const n1 = startAgent("n1");
  const [ended] = [n1.submit("ended"), n1.submit("going")];
  await pass(300);
  cutOff.add("n1");
  state.phases.set("n1", "lost");
  await pass(100_000);
  assert.deepEqual(await results(), ["n1:ended lost", "n1:going lost"]);
  n1.ledger.end(ended, success);
  cutOff.clear();
  state.phases.clear();
  await pass(15_000);
  assert.deepEqual(await results(), ["n1:ended exited", "n1:going waiting"]);
  assert.equal(said.length, 1, "the failures are logged once");
});

test("records wait for the head through a restart of the agent, which ends the jobs that it no longer has", async (t) => {
  const { startAgent, stopAgent, pass, state, results } = await recordsScene(t);
  state.isHeadAway = true;
  const before = startAgent("n1");
  before.ledger.end(before.submit("short", { detached: false }), success);
  before.submit("gone");
  before.ledger.remember(before.submit("kept"), { pid: 7 });
  await pass(300);
  await stopAgent("n1");
  startAgent("n1").ledger.recover((_job, resume) => resume?.pid === 7);
  await pass(2000);
  state.isHeadAway = false;
  await pass(12_000);
  assert.deepEqual(await results(), ["n1:gone lost", "n1:kept waiting", "n1:short exited"]);
});

test("a node that shuts down sends its last records, and an agent's list of jobs ends all others", async (t) => {
  const { startAgent, stopAgent, powerOff, pass, state, results } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  n2.submit("forgotten");
  await pass(300);
  n1.ledger.end(n1.submit("last"), success);
  await stopAgent("n1", true);
  await powerOff("n2");
  state.phases.clear();
  startAgent("n2").submit("new");
  await pass(300);
  assert.deepEqual(await results(), ["n1:last exited", "n2:forgotten lost", "n2:new waiting"]);
});

test("brief jobs share requests, and their number displaces no other records", async (t) => {
  const { startAgent, pass, state, records } = await recordsScene(t, 100);
  const n1 = startAgent("n1");
  const run = (name, fields) => n1.ledger.end(n1.submit(name, fields), success);
  run("long", {});
  run("bob", { uid: bob, detached: false });
  state.isHeadAway = true;
  for (let number = 1; number <= 6000; number += 1) run(number, { detached: false });
  assert.equal(state.requests, 0);
  await pass(1000);
  assert.equal(n1.ledger.entries().length, 5000);
  state.isHeadAway = false;
  await pass(20_000);
  assert.ok(state.requests < 40, `${state.requests} requests`);
  const ids = (await records()).map(({ id }) => id);
  assert.deepEqual([ids.length, ids[0], ...ids.slice(-2)], [100, "n1:6000", "n1:bob", "n1:long"]);
  assert.equal(n1.ledger.entries().length, 500);
});

test("a node cannot change the record of a job that it has not had, and a malformed report blocks no other", async (t) => {
  const { startAgent, pass, results } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  const id = n1.submit(1);
  await pass(300);
  const { found } = await n2.askHead({ query: { uid: 0, ids: [id] } });
  assert.equal(found[0].key, undefined);
  const copy = { ...n1.ledger.ticket(id), key: randomUUID(), id: "n2:1", state: "ended", ...success };
  await n2.askHead({ jobs: [{ ...copy, uid: "x" }, copy], held: [] });
  assert.deepEqual(await results(), ["n1:1 waiting", "n2:1 exited"]);
});

test("a record is bounded, follows a renamed node, and is private except to administrators", async (t) => {
  const { startAgent, pass, inventory, records } = await recordsScene(t);
  const n1 = startAgent("n1");
  const id = n1.submit(1, { command: ["/opt/x", ...Array(3000).fill("a")], directory: "/d".repeat(2000) });
  n1.ledger.start(id, "n2");
  n1.ledger.end(id, { outcome: "lost", reason: "r".repeat(5000) });
  await pass(300);
  await inventory.setNodes({ range: "n2", rename: "m2" });
  const [record] = await records({ range: "m2" });
  assert.deepEqual([record.command.at(-1), record.directory.length, record.reason.length], ["…", 500, 300]);
  assert.deepEqual(await records({ range: "n3" }), []);
  const [shown] = await records({ user: "ada", ended: true }, "operator");
  assert.deepEqual([shown.command, shown.directory, shown.reason], [["x"], "", undefined]);
});
