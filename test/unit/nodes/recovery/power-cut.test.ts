import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { powerCyclesDeps } from "../../../../server/wiring/recovery.ts";
import { recoveryScene } from "../../../support/nodes/recovery-scene.ts";

const long = 2 * 3600;

/** Returns a new head that has lost all its nodes. `resetSeconds` is the time of their last reset, counted from their last heartbeat. */
async function afterOutage(t: TestContext, count: number, resetSeconds: number | undefined) {
  const head = await (await recoveryScene(t, count)).restart();
  const names = head.core.directory.nodes().map(({ name }) => name);
  head.lose(...names);
  for (const name of names) {
    const heardMs = head.world.nowMs - 600_000;
    head.world.heardMs.set(name, heardMs);
    if (resetSeconds !== undefined) head.world.resetMs.set(name, heardMs + resetSeconds * 1000);
  }
  return head;
}

const started = (requests: readonly string[]): string[] =>
  requests.filter((each) => each.endsWith(" on")).map((each) => each.replace(" on", ""));

test("after a power cut, the nodes whose BMCs report a reset return in growing waves", async (t) => {
  const head = await afterOutage(t, 12, 120);
  assert.deepEqual(await head.pass(900), []);
  assert.match(head.status().detail ?? "", /will power-cycle n\[1-12] in waves/);
  assert.match(await head.why("n1"), /its BMC reports a reset after its last heartbeat/);
  for (const size of [3, 6, 3]) {
    const wave = started(await head.pass(300));
    assert.equal(wave.length, size);
    for (const name of wave) {
      head.beginBoot(name);
      await head.report(name);
    }
  }
  assert.deepEqual(await head.pass(long), []);
  assert.deepEqual([head.status().state, head.status().detail], ["running", "power-cycles silent nodes"]);
});

test("no further wave starts if the first does not return", async (t) => {
  const head = await afterOutage(t, 6, 120);
  assert.deepEqual(new Set(started(await head.pass(long))), new Set(["n1", "n2", "n3"]));
  assert.match(await head.why("n4"), /when the nodes of an earlier wave have returned/);
  assert.match(head.status().detail ?? "", /gave up on n\[1-3].*power cycle 'n\[1-6]' --stagger 2$/);
});

for (const [bmcs, resetSeconds] of [
  ["report the reset of the running boot", -60],
  ["report no reset", undefined],
  ["report a reset in the future", 10 * long],
] as const)
  test(`an outage of the head and a switch resets no node whose BMCs ${bmcs}`, async (t) => {
    const head = await afterOutage(t, 5, resetSeconds);
    assert.deepEqual(await head.pass(long), []);
    assert.match(
      head.status().detail ?? "",
      /may be running behind a failed switch, but after a power cut, run: /,
    );
  });

test("a BMC that always reports a recent reset causes no cycle", async (t) => {
  const head = await afterOutage(t, 5, undefined);
  t.mock.method(head.core.useCases.power, "resetAgoMs", async () => 20_000);
  assert.deepEqual(await head.pass(long), []);
});

test("a machine that is off, responds or has started a kernel since its reset is not touched", async (t) => {
  const head = await afterOutage(t, 5, 120);
  await head.pass(120);
  head.world.off.add("n1");
  head.world.responding.add("n2");
  head.record("n3", { kind: "overlay", file: "overlay", bytes: 1, durationMs: 0, via: "http" });
  head.world.resetMs.delete("n4");
  assert.deepEqual(new Set(started(await head.pass(long))), new Set(["n5"]));
});

test("status prints one command for exactly the silent nodes, within a minute", async (t) => {
  const head = await afterOutage(t, 8, undefined);
  const { jobRules, power } = head.core.useCases;
  head.world.responding.add("n2");
  await jobRules.change({ range: "n3", change: { kind: "drain", now: false } }, "ada");
  await power.change({ range: "n4", action: "off" }, "ada");
  head.world.off.add("n5");
  await head.pass(40);
  head.beginBoot("n6");
  await head.pass(10);
  const [, range = ""] =
    /run: provision power cycle '(.*)' --stagger 2$/.exec(head.status().detail ?? "") ?? [];
  assert.equal(range, "n[1,5,7-8]");
  await power.change({ range, action: "cycle" }, "ada");
  await head.pass(5);
  assert.doesNotMatch(head.status().detail ?? "", /power cycle/);
});

test("the next head knows how long ago a node sent its last heartbeat", async (t) => {
  const startMs = Date.now();
  const { core } = await (await recoveryScene(t, 1)).restart();
  const agoMs = powerCyclesDeps(core, silentLog).heardAgoMs(core.directory.byName("n1") ?? assert.fail());
  assert.ok(agoMs !== undefined && agoMs >= 0 && agoMs <= Date.now() - startMs, String(agoMs));
});
