import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { lostAfterMs } from "../../../../common/contract.ts";
import { test, type TestContext } from "node:test";
import type { NextBoot } from "../../../../common/next-boot.ts";
import type { JobRulesChange } from "../../../../server/state/model/job-rule-request.ts";
import { changedRules, kexecPatienceMs } from "../../../../server/state/model/job-rules.ts";
import { imageUses } from "../../../../server/nodes/image/uses.ts";
import { openBootRack } from "../../../support/netboot/boot-rack.ts";
import { settableClock } from "../../../support/general/settable-clock.ts";

type Options = Parameters<typeof openBootRack>[2];

const report = {
  uptimeSeconds: 5,
  load: { average: [0, 0, 0], runnable: 1, memoryAvailableBytes: 1, cpuBusy: 0 },
};
const textAt = async (url: string): Promise<string> => (await fetch(url)).text();

/** Starts a head, and returns what the node n1 can do with it. */
async function openHead(t: TestContext, state?: string, options?: Options) {
  const rack = await openBootRack(t, state, options);
  t.after(rack.close);
  const post = (path: string, bearer: string, body: object): Promise<Response> =>
    rack.nodeRequest(`n1/${path}`, bearer, body);
  const script = (): Promise<string> => textAt(`${rack.base}/boot/52-54-00-00-00-01/script.ipxe`);
  const logIn = async (overlay: string, credential: string): Promise<void> => {
    const credentialDigest = createHash("sha256").update(credential).digest("hex");
    assert.equal((await post("credential", await rack.tokenFor(overlay), { credentialDigest })).status, 204);
    assert.equal((await post("report", credential, report)).status, 204);
  };
  const nextBoot = async (more = {}): Promise<NextBoot> =>
    (await post("next-boot", "old", { architecture: "amd64", ...more })).json() as Promise<NextBoot>;
  return {
    ...rack,
    post,
    script,
    logIn,
    nextBoot,
    phase: () => rack.tracker.stateOf(rack.node).phase,
    fallback: () => rack.jobRules.fallbackOf(rack.node.id),
    change: (change: JobRulesChange) =>
      rack.jobRules.change([rack.node.id], (rules) => changedRules(rules, change, { atMs: 1, by: "anna" })),
    bootByFirmware: async (credential: string): Promise<string> => {
      const text = await script();
      await textAt(/http\S+\/kernel/.exec(text)?.[0] ?? "");
      await logIn(await textAt(/http\S+\/overlay/.exec(text)?.[0] ?? ""), credential);
      return text;
    },
    /** Downloads the next boot's files as the agent does. */
    load: async () => {
      const next = await nextBoot();
      assert.ok(next.kind === "kexec" && next.sources[0]);
      const [urls] = next.sources;
      for (const url of [urls.kernel, urls.initrd]) await textAt(url);
      const overlay = await textAt(urls.overlay);
      return { urls, overlay, commandLine: next.commandLine };
    },
  };
}

/** Returns a head whose node is up with the credential `old`, and has a fast reboot order. */
async function ordered(t: TestContext, options?: Options) {
  const setClock = settableClock(t);
  const head = await openHead(t, undefined, options);
  const firstScript = await head.bootByFirmware("old");
  t.mock.timers.tick(1000);
  await head.change({ kind: "reboot", now: false, fast: true });
  return {
    ...head,
    firstScript,
    setClock: (byMs: number) => setClock(byMs, [head.tracker, head.addresses, head.registry]),
  };
}

test("a boot by kexec has its own timeline and token, and the arguments of a loader", async (t) => {
  const head = await ordered(t);
  const firstBoot = head.tracker.stateOf(head.node).bootId;
  const { overlay, commandLine } = await head.load();
  assert.ok(head.firstScript.includes(`initrd=overlay.img ${commandLine} ||`), commandLine);
  await head.post("report", "old", report);
  assert.equal(head.phase(), "overlay", "a report of the previous system does not finish the new boot");
  await head.post("phase", "old", { phase: "stopping" });
  t.mock.timers.tick(lostAfterMs);
  await head.logIn(overlay, "new");

  const { bootId = 0 } = head.tracker.stateOf(head.node);
  await head.tracker.flush();
  const kinds = (await head.store.eventsOfBoot(bootId)).map(({ event }) => event.kind);
  assert.notEqual(bootId, firstBoot);
  assert.deepEqual(kinds.slice(0, 5), ["script", "kernel", "initrd", "overlay", "stopping"]);
  assert.deepEqual([head.jobRules.of(head.node.id), head.fallback()], [{}, undefined]);
  assert.equal((await head.post("report", "old", report)).status, 403);
});

test("a client at the node's address gets nothing without the credential, even after a restart of the head", async (t) => {
  const head = await ordered(t);
  assert.equal((await head.post("next-boot", "wrong", { architecture: "amd64" })).status, 403);
  const { overlay } = await head.load();
  for (let seconds = 0; seconds < 30; seconds += 2) {
    t.mock.timers.tick(2000);
    await head.post("report", "old", report);
  }
  assert.match(await head.script(), /still sending reports/);
  assert.equal((await head.post("overlay", overlay.replace("boot=", ""), {})).status, 503);
  await head.close();
  const restarted = await openHead(t, head.state);
  assert.match(await restarted.script(), /still sending reports/);
  await restarted.post("report", "old", report);
  assert.equal(restarted.phase(), "overlay");
});

test("the version that a node still runs stays in use while it loads the next", async (t) => {
  const head = await ordered(t);
  const next = { ...head.image, version: "20260202-00000000" };
  head.images.set("previous", head.image).set("debian-13", next);
  await head.load();
  const uses = imageUses({
    ...head,
    config: { image: "debian-13" },
    hooks: [],
  } as never);
  assert.deepEqual([uses.ofVersion(head.image).running, uses.ofVersion(next).running], [["n1"], ["n1"]]);
});

test("a node stays up while it is in the boot queue, and its reboot can be cancelled only until it loads", async (t) => {
  let elapsedMs = 0;
  const head = await ordered(t, { turns: { machines: 1 }, elapsedMs: () => elapsedMs });
  await head.inventory.addNodes({ range: "n2", macs: ["52:54:00:00:00:02"], ip: "10.0.1.12" });
  await textAt(`${head.base}/boot/52-54-00-00-00-02/script.ipxe`);
  assert.deepEqual([await head.nextBoot(), head.phase()], [{ kind: "later" }, "up"]);
  elapsedMs = 100_000;
  assert.equal((await head.change({ kind: "cancel-reboot" })).size, 1);
  assert.deepEqual(await head.nextBoot(), { kind: "later" });
  await head.change({ kind: "reboot", now: false, fast: true });
  await head.change({ kind: "reboot", now: true });
  await head.load();
  assert.equal((await head.change({ kind: "cancel-reboot" })).size, 0);
});

type Head = Awaited<ReturnType<typeof ordered>>;

const refusals: readonly [RegExp, (head: Head) => unknown, object?][] = [
  [/no kexec here/, () => undefined, { obstacle: "no kexec here" }],
  [/built for amd64, but the node runs arm64/, () => undefined, { architecture: "arm64" }],
  [/not in the image store/, ({ images }) => images.clear()],
  [/local disk/, ({ inventory }) => inventory.setNodes({ range: "n1", settings: ["boot=local"] })],
  [
    /to be wiped/,
    ({ wipeOrders, node }) => wipeOrders.order(node.id, { id: "1", disks: [], nowMs: Date.now() }),
  ],
];

for (const [reason, prepare, request] of refusals) {
  test(`a node is sent to its firmware, and the reason is recorded: ${reason.source}`, async (t) => {
    const head = await ordered(t);
    await prepare(head);
    assert.deepEqual([await head.nextBoot(request), head.phase()], [{ kind: "firmware" }, "up"]);
    assert.match(head.fallback() ?? "", reason);
  });
}

for (const [reason, loads] of [
  [/did not ask/, false],
  [/did not come up with it/, true],
] as const) {
  test(`the head notices a node that came back through its firmware: ${reason.source}`, async (t) => {
    const head = await ordered(t);
    if (loads) await head.load();
    await head.post("phase", "old", { phase: "stopping" });
    t.mock.timers.tick(10_000);
    await head.bootByFirmware("new");
    assert.match(head.fallback() ?? "", reason);
    assert.deepEqual(head.jobRules.of(head.node.id), {});
  });
}

for (const [name, state, reports, expected] of [
  ["a node whose new kernel never reports is power-cycled once", "on", false, 1],
  ["a node that was switched off after kexec stays off", "off", false, 0],
  ["a node whose new kernel has reported is not power-cycled", "on", true, 0],
] as const) {
  test(name, async (t) => {
    let cycles = 0;
    const result = { nodes: [{ name: "n1", state, changed: false }] };
    const change = async () => {
      cycles += 1;
      return result;
    };
    const head = await ordered(t, { power: { driverOf: () => "ipmi", status: async () => result, change } });
    const { overlay } = await head.load();
    await head.post("phase", "old", { phase: "stopping" });
    if (reports) await head.post("phase", overlay.replace("boot=", ""), { phase: "starting" });
    for (const [ms, count] of [
      [kexecPatienceMs, 0],
      [1, expected],
      [kexecPatienceMs, expected],
    ] as const) {
      t.mock.timers.tick(ms);
      await head.fastReboots.resetHungNodes();
      assert.equal(cycles, count);
    }
    assert.equal(/power-cycled/.test(head.fallback() ?? ""), expected === 1);
  });
}

test("a node can boot again if the clock is set back after its fast reboot", async (t) => {
  const head = await ordered(t);
  const { overlay } = await head.load();
  t.mock.timers.tick(lostAfterMs);
  await head.logIn(overlay, "new");
  t.mock.timers.tick(60_000);
  await head.setClock(-7_200_000);
  await head.post("phase", "new", { phase: "stopping" });
  assert.match(await head.script(), /^kernel /m);
});

test("a fast reboot starts at the present time if the previous boot ID is from a clock that was ahead", async (t) => {
  const head = await ordered(t);
  await head.setClock(-7_200_000);
  await head.nextBoot();
  assert.equal(head.tracker.stateOf(head.node).phaseSinceMs, Date.now());
});

test("setting the clock forward does not let a client boot as a node that still reports", async (t) => {
  const head = await ordered(t);
  await head.load();
  await head.setClock(7_200_000);
  assert.match(await head.script(), /still sending reports/);
});
