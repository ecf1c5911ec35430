import assert from "node:assert/strict";
import { test } from "node:test";
import { ada, bob, handOver, recordsScene } from "../../../../support/jobs/records-scene.ts";

const success = { outcome: "exited", status: 0 } as const;

test("mps --ended shows a user's own jobs from any machine, and only the programs of others", async (t) => {
  const { startAgent, powerOff, pass } = await recordsScene(t);
  const [n1, n2, n3] = ["n1", "n2", "n3"].map(startAgent);
  const old = n1.submit(1, { command: ["echo", "\u001B[2J"] });
  n1.ledger.start(old, "n1");
  n1.ledger.end(old, { outcome: "signalled", signal: 11, cpuSeconds: 2, peakMemoryBytes: 3 << 20 });
  await pass(300);
  await powerOff("n1");
  n2.submit("open");
  n2.ledger.end(n2.submit(2), { outcome: "not-started", reason: "cannot open /home/ada/x" });
  const [own, none, all] = [n3.mps({}), n3.mps({ json: true }, bob), n3.mps({ all: true, json: true }, bob)];
  const named = n3.mps({ ids: "n1:1 n2:open n9:9", json: true });
  await pass(0);
  assert.match(
    own.stdout,
    /^n1:1 +ada +n1 .* 2\.0s +3M +signal 11 +echo \\u001b\[2J\nn2:2 .* not-started +\/opt\/simulate secret\n\nn2:2: cannot open/m,
  );
  assert.deepEqual([own.stderr, own.status, none.stdout], ["", 0, "[]\n"]);
  assert.deepEqual(
    JSON.parse(all.stdout).map(({ command }) => command),
    [["echo"], ["simulate"]],
  );
  assert.doesNotMatch(all.stdout, /secret|home\/ada|key|rank/);
  assert.deepEqual([JSON.parse(named.stdout).length, named.status], [1, 1]);
  assert.equal(named.stderr, "mps: job n2:open is still waiting\nmps: job n9:9 not found\n");
});

test("without the head, mps --ended shows what the machines have and says so", async (t) => {
  const { startAgent, pass, state } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  n1.ledger.end(n1.submit(1), success);
  await pass(300);
  state.isHeadAway = true;
  const result = n2.mps({});
  await pass(100);
  assert.match(result.stdout, /^n1:1 .* status 0 /m);
  assert.match(result.stderr, /^mps: the head is away[^\n]*\n$/);
});

test("mps --wait returns the status of one job, and 1 if any of several has failed", async (t) => {
  const { startAgent, pass } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  const ends = [
    success,
    { outcome: "exited", status: 3 },
    { outcome: "signalled", signal: 9 },
    { outcome: "timeout", signal: 15 },
    { outcome: "lost", reason: "n3 is gone" },
    { outcome: "not-started", status: 127 },
  ];
  const ids = ends.map((_, number) => n1.submit(number));
  const each = ids.map((id) => n2.mps({ kind: "wait", ids: id }));
  const all = n2.mps({ kind: "wait", ownJob: n1.submit("own") });
  n1.submit("bob", { uid: bob });
  await pass(1000);
  assert.ok([...each, all].every(({ status }) => status === undefined));
  for (const [number, end] of ends.entries()) n1.ledger.end(ids[number], end);
  await pass(1000);
  assert.deepEqual(
    [...each, all].map(({ status }) => status),
    [0, 3, 137, 124, 255, 127, 1],
  );
  assert.equal(all.stderr.split("\n").length, 6);
  assert.match(all.stderr, /^mps: job n1:4 \(\/opt\/simulate secret\) failed: lost: n3 is gone$/m);
  const [later, unknown, itself] = [
    { ids: "n1:1" },
    { ids: "n1:own n1:99" },
    { ids: "n1:own", ownJob: "n1:own" },
  ].map((request) => n2.mps({ kind: "wait", ...request }));
  await pass(0);
  assert.deepEqual([later.status, unknown.status, itself.status], [3, 255, 255]);
  assert.equal(unknown.stderr, "mps: job n1:99 not found\n");
});

test("mps --wait follows a job through moves and restarts while the head is away", async (t) => {
  const { startAgent, stopAgent, pass, state } = await recordsScene(t);
  state.isHeadAway = true;
  const [n1, n2, n3] = ["n1", "n2", "n3"].map(startAgent);
  const [earlier, moving, quick] = [n1.submit("earlier"), n1.submit("moving"), n1.submit("quick")];
  handOver(earlier, n1, n2, "n2");
  n2.ledger.end(earlier, { outcome: "exited", status: 1 });
  const first = n1.mps({ kind: "wait" });
  await pass(300);
  handOver(moving, n1, n2, "n2");
  handOver(moving, n2, n3, "n3");
  handOver(quick, n1, n2, "n2");
  await stopAgent("n1");
  n2.ledger.end(quick, { outcome: "exited", status: 2 });
  const second = startAgent("n1").mps({ ...first.again, json: true });
  await pass(300);
  await stopAgent("n3");
  await pass(200_000);
  assert.equal(second.status, undefined);
  startAgent("n3").ledger.end(moving, success);
  await pass(4000);
  const jobs = JSON.parse(second.stdout).map(({ id, status, nodes }) => `${id} ${status} ${nodes}`);
  assert.deepEqual([jobs, second.status], [["n1:moving 0 n2,n3", "n1:quick 2 n2"], 1]);
});

test("mps --wait believes a machine that has the job, and the head when that machine is gone", async (t) => {
  const { startAgent, powerOff, pass, state, cutOff, results } = await recordsScene(t);
  const [n1, n2] = [startAgent("n1"), startAgent("n2")];
  const id = n1.submit(1);
  handOver(id, n1, n2, "n2");
  await pass(300);
  cutOff.add("n2");
  state.phases.set("n2", "lost");
  await pass(60_000);
  const result = n1.mps({ kind: "wait", ids: id });
  await pass(1000);
  assert.deepEqual([await results(), result.status], [["n1:1 lost"], undefined]);
  await powerOff("n2");
  await pass(1000);
  assert.equal(result.status, 255);
});

test("mps --wait counts the early failure of its session's job once, also after a restart", async (t) => {
  const { startAgent, stopAgent, pass } = await recordsScene(t);
  const [before, n2] = [startAgent("n1"), startAgent("n2")];
  for (const [status, session] of [
    [3, 7],
    [0, 8],
  ]) {
    const id = before.submit(status, { session });
    handOver(id, before, n2, "n2");
    n2.ledger.end(id, { outcome: "exited", status });
  }
  await pass(2000);
  await stopAgent("n1");
  const n1 = startAgent("n1");
  for (const expected of [3, 0]) {
    const result = n1.mps({ kind: "wait" });
    await pass(1000);
    assert.equal(result.status, expected, result.stderr);
  }
});

test("mps --wait reports a failure after a new login on any machine, and still to its own session", async (t) => {
  const { startAgent, pass } = await recordsScene(t);
  const [n1, n2, n3] = ["n1", "n2", "n3"].map(startAgent);
  const statuses = async (...logins) => {
    const results = [];
    for (const [agent, session] of logins) {
      const result = agent.mps({ kind: "wait" }, ada, session);
      await pass(1000);
      results.push(result.status);
    }
    return results;
  };
  const run = async (status: number, fields = {}) => {
    const id = n1.submit(status, { session: 7, ...fields });
    handOver(id, n1, n2, "n2");
    n2.ledger.end(id, { outcome: "exited", status });
    await pass(300);
  };
  await run(0);
  await run(3);
  await run(5, { uid: bob });
  assert.deepEqual(await statuses([n1, 8], [n1, 8], [n3, 9], [n1, 7], [n1, 7]), [3, 0, 0, 1, 0]);
  await run(4);
  assert.deepEqual(await statuses([n3, 9], [n3, 9], [n1, 8]), [4, 0, 0]);
});
