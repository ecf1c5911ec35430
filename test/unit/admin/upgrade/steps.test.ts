import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { test, type TestContext } from "node:test";
import { installedFile } from "../../../../common/updates.ts";
import { upgradeChecks } from "../../../../server/admin/upgrade/doctor.ts";
import { oldestAgentRelease } from "../../../../server/netboot/tracker/unsupported-agents.ts";
import { provisionVersion } from "../../../../server/paths.ts";
import { loadConfig } from "../../../../server/state/config/load.ts";
import type { Core } from "../../../../server/wiring/core.ts";
import { hardwareWith, healthScene } from "../../../support/nodes/health-scene.ts";
import { addVersion } from "../../../support/images/image-versions.ts";
import { editDatabase, offlineHead } from "../../../support/head/offline-head.ts";
import { provision } from "../../cli/in-process.ts";

const cluster = `version: 1
nodes:
  n1: { macs: ["02:00:00:00:00:01"], ip: 10.9.0.11 }
  n2: { macs: ["02:00:00:00:00:02"], ip: 10.9.0.12 }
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

/** Returns a head on which n1 and n2 have booted, with the SQL value `release` as the release of their boots. */
async function upgradedFrom(t: TestContext, release: string) {
  const head = offlineHead(t);
  addVersion(loadConfig(head.config).imageStore, "debian-13", 1, "current");
  await head.run("apply", head.write("cluster.yaml", cluster), "--yes");
  await head.withCore(async (core) => {
    for (const name of ["n1", "n2"]) await boot(core, name);
    assert.deepEqual(await stepsOf(core), []);
  });
  editDatabase(head.database, `UPDATE boot_events SET event = json_replace(event, '$.release', ${release})`);
  return head;
}

const problemsOf = async (core: Core) =>
  (await core.useCases.problems.all()).map(({ node, kind, remedy }) => `${node} ${kind}: ${remedy}`);

const blockedIn = async (core: Core) =>
  (await core.registry.membership(Date.now())).members.flatMap(({ id, name, guests }) =>
    id === 0 || guests ? [] : name,
  );

const oldest = `'${oldestAgentRelease}'`;

test("the steps name their nodes, and end with the reboot and the parity check", async (t) => {
  const head = await upgradedFrom(t, oldest);
  const { stdout } = await provision(["doctor", "--config", head.config]);
  assert.match(stdout, /^! +old agents .*\n +try: provision reboot 'n\[1-2\]' --batch 10%$/m);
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
    assert.deepEqual([await problemsOf(core), await blockedIn(core)], [[], []]);
    core.tracker.record({ kind: "stopping", ...subjectOf(core, "n1") });
    assert.deepEqual(await stepsOf(core), ["old agents: provision reboot 'n2' --batch 10%"]);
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

for (const release of ["'0.8.0'", "null"]) {
  test(`an agent of the release ${release} is one problem, and gets no files, jobs or tasks until it boots`, async (t) => {
    const head = await upgradedFrom(t, release);
    await head.withCore(async (core) => {
      const report = () =>
        healthScene(core).report("n1", { updates: { version: "old", boot: { agent: "old" } } });
      await core.liveUpdates.reported(core.directory.byName("n1"), undefined);
      await core.liveUpdates.secretFilesOf(core.directory.byName("n1"));
      assert.equal((await report()).filesVersion, undefined);
      await boot(core, "n2");
      assert.deepEqual(await problemsOf(core), ["n1 old-agent: provision reboot n1"]);
      assert.deepEqual(await blockedIn(core), ["n1"]);
      assert.match(core.tasks.refusal(core.directory.byName("n1")), /too old/);
      await boot(core, "n1");
      assert.deepEqual([await problemsOf(core), await blockedIn(core)], [[], []]);
      assert.notEqual((await report()).filesVersion, undefined);
    });
  });
}

test("the working disks of an old agent, which does not mark them as its own, do not count as lost", async (t) => {
  const head = await upgradedFrom(t, "null");
  await head.withCore(async (core) => {
    const array = { name: "safe", level: 1, devices: 2, working: 1, state: "degraded", bytes: 1 };
    // The first report stands for the stored one, which the migration has completed.
    for (const mark of [{ own: true }, {}]) {
      const disks = [{ name: "vda", serial: "good", content: "this node's arrays or file systems", ...mark }];
      const storage = { arrays: [array], filesystems: [], refusals: [], disks, done: [] };
      await healthScene(core).report("n1", { storage });
    }
    const kinds = (await core.useCases.problems.all()).flatMap(({ node, kind }) =>
      node === "n1" ? kind : [],
    );
    assert.deepEqual(kinds.toSorted(), ["array-degraded", "old-agent"]);
  });
});

test("a node that reports the current agent needs no reboot, although a restored backup has its earlier boot", async (t) => {
  const head = await upgradedFrom(t, "null");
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
    await healthScene(core).report("n1", {
      updates: core.tracker.reportOf(core.directory.byName("n1")).updates,
    });
    assert.deepEqual(await blockedIn(core), ["n2"]);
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
