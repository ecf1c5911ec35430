import assert from "node:assert/strict";
import { test } from "node:test";
import { recoveryScene } from "../../../support/nodes/recovery-scene.ts";

type Head = Awaited<ReturnType<typeof recoveryScene>>;

async function repeat(
  head: Head,
  times: number,
  pauseSeconds: number,
  step: () => Promise<unknown>,
): Promise<void> {
  for (let round = 0; round < times; round += 1) {
    await head.pass(pauseSeconds);
    await step();
  }
}

test("the third crash drains a node before its report is answered, until it has stayed up for an hour", async (t) => {
  let head = await recoveryScene(t, 3);
  await repeat(head, 2, 300, () => head.crash("n1"));
  assert.deepEqual(await head.closed(), []);
  head = await head.restart();
  await repeat(head, 1, 300, () => head.crash("n1"));
  assert.deepEqual(await head.closed(), ["n1"]);
  const why = await head.why("n1");
  assert.match(why, /restarted unexpectedly 3 times within 60 min[^]*provision undrain n1/);
  assert.equal(why.match(/restarted unexpectedly/g)?.length, 1, why);
  await head.pass(3000);
  await head.crash("n1");
  await head.pass(3000);
  head = await head.restart();
  await head.pass(590);
  assert.deepEqual(head.unhealthy(), ["n1:crashes"]);
  await head.pass(20);
  assert.deepEqual(head.unhealthy(), []);
  assert.equal(head.core.recoveryHistory.records.size, 0);
});

test("undrain ends the drain, and the count starts again", async (t) => {
  let head = await recoveryScene(t, 1);
  await repeat(head, 3, 60, () => head.crash("n1"));
  head = await head.restart();
  const undrain = (dryRun: boolean) =>
    head.core.useCases.jobRules.change({ range: "n1", change: { kind: "undrain" }, dryRun }, "ada");
  assert.deepEqual((await undrain(true)).lines, ["n1: no longer drained"]);
  assert.deepEqual(head.unhealthy(), ["n1:crashes"]);
  assert.deepEqual((await undrain(false)).changed, ["n1"]);
  assert.deepEqual(head.unhealthy(), []);
  await head.report("n1");
  await repeat(head, 2, 60, () => head.crash("n1"));
  assert.deepEqual(head.unhealthy(), []);
});

test("a crash counts even if the node boots again before it is lost", async (t) => {
  const head = await recoveryScene(t, 1);
  await head.set("n1", "recovery.crashes=1");
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  head.beginBoot("n1");
  for (let second = 0; second < 15; second += 1) {
    t.mock.timers.tick(1000);
    head.core.tracker.lookForSilence();
  }
  await head.report("n1");
  assert.deepEqual(head.unhealthy(), ["n1:crashes"]);
});

test("reboots, resets by a command, cuts, forged boot requests and power failures are no crashes", async (t) => {
  const head = await recoveryScene(t, 8);
  await head.set("all", "recovery.crashes=1");
  const steps = [
    () => (head.reboot("n1"), head.report("n1")),
    () =>
      head.core.useCases.power.change({ range: "n1", action: "reset" }, "ada").then(() => head.crash("n1")),
    () => (head.lose("n1"), head.report("n1")),
    () => (head.lose("n1"), head.beginBoot("n1"), head.report("n1", { uptimeSeconds: 86_400 })),
    () => head.crash("n1", "n2", "n3"),
  ];
  for (const step of steps) await repeat(head, 1, 60, step);
  assert.deepEqual(head.unhealthy(), []);
  await repeat(head, 1, 60, () => head.crash("n1"));
  assert.deepEqual(head.unhealthy(), ["n1:crashes"]);
});

test("crashes that are far apart drain no node", async (t) => {
  const head = await recoveryScene(t, 1);
  await repeat(head, 5, 1900, () => head.crash("n1"));
  assert.deepEqual(head.unhealthy(), []);
});

test("the drain can be turned off, and follows a node's setting", async (t) => {
  const head = await recoveryScene(t, 1, "recovery: { drain: false }");
  await repeat(head, 3, 60, () => head.crash("n1"));
  assert.deepEqual(head.unhealthy(), []);
  for (const isOn of [true, false]) {
    await head.set("n1", `recovery.drain=${isOn}`);
    await head.pass(5);
    assert.equal(head.unhealthy().length, Number(isOn));
  }
});
