import assert from "node:assert/strict";
import { test } from "node:test";
import { recoveryScene } from "../../../support/nodes/recovery-scene.ts";

type Head = Awaited<ReturnType<typeof recoveryScene>>;

const cycle = ["n1 off", "n1 on"];
const long = 2 * 3600;

function download(head: Head, name: string, kind: "loader" | "overlay"): void {
  head.record(name, { kind, file: "snponly.efi", bytes: 1, durationMs: 0, via: "tftp" });
}

async function reboot(head: Head, range: string): Promise<void> {
  await head.core.useCases.jobRules.change({ range, change: { kind: "reboot", now: true } }, "ada");
  head.record(range, { kind: "stopping" });
}

test("a node that stalls in its loader after a requested reboot is cycled three times, also by the next head", async (t) => {
  let head = await recoveryScene(t, 2);
  await reboot(head, "n1");
  download(head, "n1", "loader");
  head = await head.restart();
  assert.deepEqual(await head.pass(900), []);
  assert.match(await head.why("n1"), /considers a power cycle in/);
  assert.deepEqual(await head.pass(90), cycle);
  download(head, "n1", "loader");
  assert.deepEqual(await head.pass(long), [...cycle, ...cycle]);
  assert.match(await head.why("n1"), /has given up after 3 attempts/);
});

test("a stall after a reboot on the node itself, or after a power command, is cycled and counts as no crash", async (t) => {
  const head = await recoveryScene(t, 2);
  await head.set("n1", "recovery.crashes=1");
  const byCommand = () => head.core.useCases.power.change({ range: "n1", action: "reset" }, "ada");
  for (const restart of [async () => head.record("n1", { kind: "stopping" }), byCommand]) {
    await restart();
    head.lose("n1");
    assert.deepEqual(
      (await head.pass(long)).filter((each) => each !== "n1 reset"),
      [],
    );
    download(head, "n1", "loader");
    assert.deepEqual(await head.pass(1000), cycle);
    head.beginBoot("n1");
    await head.report("n1");
    assert.equal(
      head.core.recoveryHistory.crashProblemOf(head.core.directory.byName("n1") ?? assert.fail()),
      undefined,
    );
  }
});

test("a node that sends no boot request after a requested reboot gets twice the time", async (t) => {
  const head = await recoveryScene(t, 2);
  await reboot(head, "n1");
  assert.deepEqual(await head.pass(1790), []);
  assert.deepEqual(await head.pass(30), cycle);
});

test("a normal boot leaves no record", async (t) => {
  const head = await recoveryScene(t, 2);
  await reboot(head, "n1");
  await head.pass(300);
  download(head, "n1", "loader");
  await head.pass(50);
  download(head, "n1", "overlay");
  await head.pass(300);
  assert.equal(head.core.recoveryHistory.records.size, 0);
});

test("a stalled node is left alone if it is off, drained, queued, set to its disk or responding, or has started its kernel", async (t) => {
  const head = await recoveryScene(t, 8);
  const { useCases, bootQueue } = head.core;
  await head.set("all", "recovery.maxSilent=10");
  t.mock.method(bootQueue, "isLoading", ({ name }: { name: string }) => name === "n3");
  for (let number = 1; number <= 7; number += 1) {
    await reboot(head, `n${number}`);
    download(head, `n${number}`, "loader");
  }
  await head.pass(120);
  head.world.off.add("n1");
  await useCases.jobRules.change({ range: "n2", change: { kind: "drain", now: false } }, "ada");
  await head.set("n4", "boot=local");
  head.world.responding.add("n5");
  download(head, "n6", "overlay");
  await useCases.power.change({ range: "n7", action: "off" }, "ada");
  assert.deepEqual(await head.pass(long), ["n7 off"]);
  assert.match(await head.why("n1"), /because it was switched off during its boot/);
});

test("more stalled nodes than maxSilent are not cycled, and status prints the command", async (t) => {
  const head = await recoveryScene(t, 5);
  for (const name of ["n1", "n2", "n3", "n4"]) {
    await reboot(head, name);
    head.world.resetMs.set(name, head.world.nowMs + 1000);
    head.world.heardMs.set(name, head.world.nowMs);
  }
  assert.deepEqual(await head.pass(long), []);
  assert.match(head.status().detail ?? "", /run: provision power cycle 'n\[1-4]' --stagger 2$/);
});
