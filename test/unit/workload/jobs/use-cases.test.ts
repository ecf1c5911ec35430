import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import pino from "pino";
import type { Load } from "../../../../common/contract.ts";
import { openCore } from "../../../../server/wiring/core.ts";
import { systemClock } from "../../../../server/base/lib/clock.ts";
import { configIn } from "../../../support/head/head-config.ts";
import { inventoryCommands } from "../../../support/inventory/inventory.ts";
import { temporaryDirectory } from "../../../support/general/temporary.ts";

const load: Load = { average: [0, 0, 0], runnable: 0, memoryAvailableBytes: 1, cpuBusy: 0 };

async function openHead(t: TestContext, state: string) {
  const config = configIn(state);
  const core = await openCore(config, { log: pino({ level: "silent" }) });
  let open = true;
  const close = async (): Promise<void> => {
    if (open) await core.close();
    open = false;
  };
  t.after(close);
  return { core, close };
}

test("a node is drained once it has said so itself, stays so over restarts, and members hear of it", async (t) => {
  const state = temporaryDirectory(t);
  const { core, close } = await openHead(t, state);
  await inventoryCommands(core.useCases).addGroup({ name: "rack" });
  await inventoryCommands(core.useCases).addNodes({
    range: "n[1-3]",
    macs: ["52:54:00:00:00:01+"],
    groups: ["rack"],
  });
  const [first, second] = core.directory.nodes();
  assert.ok(first && second);
  const says = (node: typeof first, guests: number, drained: boolean): void =>
    core.tracker.heartbeat(node, { uptimeSeconds: 1, load, jobs: { guests, drained } });
  const settled = (): unknown[] => core.useCases.jobRules.list("@rack").nodes.map((node) => node.settled);
  says(first, 2, false);
  const version = await core.registry.version(0);

  const change = { kind: "drain", now: true } as const;
  const answer = await core.useCases.jobRules.change({ range: "n[1-2]", change }, "anna");
  assert.deepEqual([answer.changed, answer.unchanged], [["n1", "n2"], []]);
  assert.deepEqual(settled(), [false, true, undefined], "n2 is not up");
  says(first, 1, true);
  assert.deepEqual(settled(), [false, true, undefined]);
  says(first, 0, true);
  assert.deepEqual(settled(), [true, true, undefined]);

  const { members, version: after } = await core.registry.membership(0);
  assert.notEqual(after, version);
  assert.deepEqual(
    members.map(({ drained, evicts }) => [drained, evicts]),
    [
      [false, undefined],
      [true, true],
      [true, true],
      [false, undefined],
    ],
  );
  await assert.rejects(core.useCases.jobRules.change({ range: "n9", change }, "anna"), /n9/);
  await close();

  const again = await openHead(t, state);
  const [kept] = again.core.useCases.jobRules.list("n1").nodes;
  assert.equal(kept?.drained?.by, "anna");
  assert.equal(kept?.settled, false, "up as far as is known, and nothing heard since the head began");
  const undrained = await again.core.useCases.jobRules.change(
    { range: "@rack", change: { kind: "undrain" } },
    "bert",
  );
  assert.deepEqual([undrained.changed, undrained.unchanged], [["n1", "n2"], ["n3"]]);
});

test("a drain waits for what a node says after it, also where the head's clock has been set back", async (t) => {
  const { core } = await openHead(t, temporaryDirectory(t));
  await inventoryCommands(core.useCases).addNodes({ range: "n1", macs: ["52:54:00:00:00:01"], groups: [] });
  const [node] = core.directory.nodes();
  assert.ok(node);
  const says = (): void =>
    core.tracker.heartbeat(node, { uptimeSeconds: 1, load, jobs: { guests: 0, drained: true } });
  const settled = (): unknown => core.useCases.jobRules.list("n1").nodes[0]?.settled;
  const drain = { range: "n1", change: { kind: "drain", now: false } } as const;
  await core.useCases.jobRules.change(drain, "anna");
  t.mock.method(systemClock, "nowMs", () => Date.now() - 3_600_000);
  says();
  assert.equal(settled(), true);
  await core.useCases.jobRules.change({ range: "n1", change: { kind: "undrain" } }, "anna");
  await core.useCases.jobRules.change(drain, "anna");
  assert.equal(settled(), false);
  says();
  assert.equal(settled(), true);
});

test("only nodes that are up are ordered to reboot; a drain outlasts the reboot, and its being cancelled", async (t) => {
  const { core } = await openHead(t, temporaryDirectory(t));
  await inventoryCommands(core.useCases).addNodes({
    range: "n[1-3]",
    macs: ["52:54:00:00:00:01+"],
    groups: [],
  });
  const nodes = core.directory.nodes();
  const rules = (): string[] => nodes.map(({ id }) => Object.keys(core.jobRules.of(id)).join());
  for (const node of nodes.slice(0, 2)) core.tracker.heartbeat(node, { uptimeSeconds: 1, load });
  await core.useCases.jobRules.change({ range: "n1", change: { kind: "drain", now: false } }, "anna");
  const answer = await core.useCases.jobRules.change(
    { range: "all", change: { kind: "reboot", now: false } },
    "anna",
  );
  assert.deepEqual([answer.changed, answer.failed.map(({ name }) => name)], [["n1", "n2"], ["n3"]]);
  assert.deepEqual(rules(), ["drained,rebooting", "rebooting", ""]);
  await core.jobRules.booted(nodes[0]?.id ?? 0);
  assert.deepEqual(rules(), ["drained", "rebooting", ""]);
  await core.useCases.jobRules.change({ range: "all", change: { kind: "cancel-reboot" } }, "anna");
  assert.deepEqual(rules(), ["drained", "", ""]);
});

test("a node that waits for a required mount can be rebooted, unlike other nodes that are not up", async (t) => {
  const { core } = await openHead(t, temporaryDirectory(t));
  await inventoryCommands(core.useCases).addNodes({ range: "n[1-2]", macs: ["52:54:00:00:00:01+"] });
  const [first, second] = core.directory.nodes();
  assert.ok(first && second);
  core.tracker.waiting(first, "the required mount /home from 10.0.1.1:/home", "mount");
  core.tracker.waiting(second, "storage setup");
  const answer = await core.useCases.jobRules.change(
    { range: "all", change: { kind: "reboot", now: false } },
    "anna",
  );
  assert.deepEqual([answer.changed, answer.failed.map(({ name }) => name)], [["n1"], ["n2"]]);
});
