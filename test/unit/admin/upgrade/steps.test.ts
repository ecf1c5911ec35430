import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { test, type TestContext } from "node:test";
import { installedFile } from "../../../../common/updates.ts";
import { upgradeChecks } from "../../../../server/admin/upgrade/doctor.ts";
import { provisionVersion } from "../../../../server/paths.ts";
import { loadConfig } from "../../../../server/state/config/load.ts";
import type { Core } from "../../../../server/wiring/core.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";
import { addVersion } from "../../../support/images/image-versions.ts";
import { editDatabase, offlineHead } from "../../../support/head/offline-head.ts";
import { provision } from "../../cli/in-process.ts";

const cluster = `version: 1
nodes:
  n1:
    macs: ["02:00:00:00:00:01"]
    ip: 10.9.0.11
    settings: { disks: { d: { bus: scsi, count: 3 } }, arrays: { safe: { level: 5, disks: [d] } } }
  n2:
    macs: ["02:00:00:00:00:02"]
    ip: 10.9.0.12
    settings:
      interfaces: { lan0: { card: onboard, port: 1 }, lan1: { card: onboard, port: 2 } }
      bonds: { bond0: { pairs: [[lan0, lan1]], options: { arp_interval: 500 }, addresses: [dhcp] } }
  n3: { macs: ["02:00:00:00:00:03"], ip: 10.9.0.13 }
`;

const subjectOf = (core: Core, name: string) => ({
  ...core.tracker.subjectOf(core.directory.byName(name)),
  atMs: Date.now(),
});

async function boot(core: Core, name: string, fields = {}) {
  const { reboot, report } = healthScene(core);
  reboot(name);
  core.tracker.record({
    kind: "overlay",
    ...subjectOf(core, name),
    file: "overlay",
    bytes: 1,
    durationMs: 1,
    via: "http",
  });
  await report(name, { hardware: hardwareWith(), ...fields });
}

const stepsOf = async (core: Core) =>
  (await core.useCases.upgrade.steps()).map(({ name, hint }) => `${name}: ${hint}`);

/** Returns a head on which n1 and n2 have booted, with their boots stored as `release` did. */
async function upgradedFrom(t: TestContext, release: string) {
  const head = offlineHead(t);
  addVersion(loadConfig(head.config).imageStore, "debian-13", 1, "current");
  await head.run("apply", head.write("cluster.yaml", cluster), "--yes");
  await head.withCore(async (core) => {
    for (const name of ["n1", "n2"]) await boot(core, name);
    assert.deepEqual(await stepsOf(core), []);
  });
  const earlierMs = release === "0.5.0" ? 86_400_000 : 0;
  const event =
    release === "0.7.0" ? "json_replace(event, '$.release', '0.7.0')" : "json_remove(event, '$.release')";
  editDatabase(head.database, `UPDATE boot_events SET event = ${event}, at_ms = at_ms - ${earlierMs}`);
  return head;
}

test("the steps after 0.5.0 name their nodes, and end with the reboot and the parity check", async (t) => {
  const head = await upgradedFrom(t, "0.5.0");
  const { stdout } = await provision(["doctor", "--config", head.config]);
  assert.match(stdout, /^! +unchecked parity +RAID 5 or 6 on n1 may have wrong parity/m);
  assert.match(
    stdout,
    /^! +old agents .*\n.*migratable jobs.*\n +try: provision reboot 'n\[1-2\]' --batch 10%$/m,
  );
  await head.withCore(async (core) => {
    const storage = (array: object) => ({
      storage: {
        arrays: [{ name: "safe", level: 5, devices: 3, working: 3, bytes: 1, created: false, ...array }],
        filesystems: [],
        refusals: [],
        disks: [],
        done: [],
      },
    });
    core.tracker.record({ kind: "stopping", ...subjectOf(core, "n1") });
    assert.match(
      (await stepsOf(core)).join("\n"),
      /^unchecked parity: boot n1 .*\nold agents: provision reboot 'n2' .*$/,
    );
    await boot(core, "n1", storage({ state: "checking", isUnchecked: true }));
    await boot(core, "n2");
    assert.match(
      (await stepsOf(core)).join("\n"),
      /^unchecked parity: wait until provision list-nodes 'n1' .*$/,
    );
    await healthScene(core).report("n1", storage({ state: "checking" }));
    assert.deepEqual(await stepsOf(core), []);
  });
  assert.deepEqual(await head.withCore(stepsOf), []);
});

test("the steps after 0.6.0 name ARP bonds, but no parity", async (t) => {
  const head = await upgradedFrom(t, "0.6.0");
  assert.deepEqual(await head.withCore(stepsOf), [
    "old bond guards: provision reboot 'n2' --batch 10%",
    "old agents: provision reboot 'n[1-2]' --batch 10%",
  ]);
});

test("the only step after 0.7.0 is the reboot", async (t) => {
  const head = await upgradedFrom(t, "0.7.0");
  assert.deepEqual(await head.withCore(stepsOf), ["old agents: provision reboot 'n[1-2]' --batch 10%"]);
});

test("a node that reports the current agent needs no reboot, although a restored backup has its earlier boot", async (t) => {
  const head = await upgradedFrom(t, "0.5.0");
  await head.withCore(async (core) => {
    for (const [name, changes] of [
      ["n1", {}],
      ["n2", { agent: "other" }],
    ] as const) {
      const files = await core.overlay(core.directory.byName(name), "token");
      const installed = JSON.parse(String(files.find(({ path }) => path === installedFile).content));
      await healthScene(core).report(name, {
        updates: { version: installed.version, boot: { ...installed.boot, ...changes } },
      });
    }
    assert.deepEqual(await stepsOf(core), ["old agents: provision reboot 'n2' --batch 10%"]);
  });
});

test("the schedule of a derived image needs a decision about its base", async (t) => {
  const head = offlineHead(t);
  const { imageStore } = loadConfig(head.config);
  addVersion(imageStore, "work", 1, "current", {
    source: `from ${addVersion(imageStore, "debian-13", 2, "current")}`,
  });
  appendFileSync(
    head.config,
    '\nimages: { debian-13: { schedule: "0 3 * * 0" }, work: { schedule: "0 4 * * 0" } }\n',
  );
  assert.match(
    (await head.withCore(stepsOf)).join("\n"),
    /^image schedule: set images.work.update to true .*$/,
  );
  writeFileSync(head.config, readFileSync(head.config, "utf8").replace("work: {", "work: { update: false,"));
  assert.deepEqual(await head.withCore(stepsOf), []);
});

test("a head or a member that still runs an earlier release is named", () => {
  const messages = (facts) => upgradeChecks(facts).map(({ message }) => message);
  assert.deepEqual(messages({ status: { version: provisionVersion } }), []);
  const status = { version: "0.5.0" };
  assert.deepEqual(messages({ status }), [`the head runs 0.5.0, but ${provisionVersion} is installed`]);
  const members = [
    { name: "a", version: "0.5.0" },
    { name: "b", version: provisionVersion },
    { name: "away" },
  ];
  assert.deepEqual(messages({ status, heads: { self: "b", members } }), [
    "an earlier release still runs on a",
  ]);
});

test("builds come before the steps, and an image's reboot after them", () => {
  const image = (site: boolean, hint: string) => ({
    users: { site, groups: [], nodes: [] },
    outdated: { hint },
  });
  const checks = upgradeChecks({
    images: [image(false, "reboot"), image(true, "build")],
    upgradeSteps: [{ hint: "step" }],
  });
  assert.deepEqual(
    checks.map(({ hint }) => hint),
    ["build", "step", "reboot"],
  );
});
