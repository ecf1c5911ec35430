import assert from "node:assert/strict";
import { test } from "node:test";
import { DelayedWriter } from "../../../../server/base/lib/delayed-writer.ts";
import { reportOf } from "../../../../server/state/problems/component-report.ts";
import { until } from "../../../support/general/until.ts";
import { array, problemScene, storageWith } from "./problem-scene.ts";

const disk = "serial Z2 at pci-0000:00:07.0-scsi-0:0:1:0";
const missing = `the disk with ${disk} is missing or unreadable`;
const member = (name, reason) => ({
  kind: "members",
  subject: `disks of array ${name}`,
  array: name,
  disk,
  reason,
});

/** This is what the agent of a cabinet node reports after one of its three disks was pulled. */
const pulled = {
  problems: [
    { kind: "filesystem", subject: "/scratch", message: "cannot be written: I/O error, on /dev/md127" },
  ],
  storage: storageWith({
    arrays: [array("fast", 0, "failed", 2), array("safe", 5, "degraded", 2)],
    refusals: [
      member("fast", missing),
      member("safe", `${missing}; reconnect it, or insert a blank disk`),
      {
        kind: "array",
        subject: "array fast",
        array: "fast",
        reason: "it has lost too many disks to operate",
      },
    ],
  }),
};

async function cabinet(t, { scratch = true } = {}) {
  const scene = await problemScene(t);
  const settings = [
    "disks.scsi.bus=scsi",
    "disks.scsi.count=3",
    'arrays.fast={"level":0,"disks":["scsi"],"size":"6GB"}',
    'arrays.safe={"level":5,"disks":["scsi"],"size":"rest"}',
    `filesystems."/scratch"={"on":{"array":"fast"},"type":"ext4","scratch":${scratch}}`,
  ];
  await scene.run("set-node", "n1", ...settings.flatMap((each) => ["--setting", each]));
  return scene;
}

test("a pulled disk is one problem with one remedy, and its consequences are below it", async (t) => {
  const { core, report, check, attention, message } = await cabinet(t);
  await report("n1", pulled);
  const { findings, tryNext } = await core.useCases.diagnose.why("n1");
  const lines = [
    `${missing}; reconnect it, or insert a blank disk`,
    "array fast: level 0, failed, 2 of 3 disks: it has lost too many disks to operate",
    "array safe: level 5, degraded, 2 of 3 disks",
    "filesystem /scratch: cannot be written: I/O error, on /dev/md127",
  ];
  assert.deepEqual(findings, [lines.join("\n")]);
  assert.equal(tryNext.length, 1);
  assert.match(
    tryNext[0],
    /^replace the disk with a blank one .* needed by an array; then .*: provision reboot n1$/,
  );
  const [{ stdout }, page, { subject, text }] = [await check(), await attention(), await message()];
  assert.equal(page.match(/<li/g).length, 1);
  assert.match(subject, /: 1 problem started \(n1\)$/);
  for (const output of [stdout, page, text]) {
    assert.equal(output.match(/serial Z2/g).length, 1, output);
    assert.match(output, /serial Z2.*array fast.*array safe.*filesystem \/scratch.*replace the disk/s);
  }
});

test("the remedy keeps every disk if an array with data has stopped", async (t) => {
  const { core, report } = await cabinet(t, { scratch: false });
  await report("n1", pulled);
  assert.match(
    (await core.useCases.diagnose.why("n1")).tryNext.join(),
    /^reconnect the disk, and do not wipe or replace any/,
  );
});

test("the repair of a drained node raises no alarm, unless it loses data", async (t) => {
  const { core, run, record, report, check, message, attention } = await cabinet(t);
  const assertQuiet = async () => {
    assert.deepEqual([(await check()).status, await message()], [0, undefined]);
    assert.doesNotMatch(await core.useCases.metrics.scrape(), /^provision_problems/m);
    assert.match(await attention(), /No node or service has a problem/);
  };
  await run("drain", "n1", "--no-wait");
  record("n1", { kind: "lost", silentMs: 9000 });
  await assertQuiet();
  assert.partialDeepStrictEqual(JSON.parse(await run("status", "--json")).problems, [
    { kind: "lost", planned: true },
  ]);
  await report("n1", pulled);
  await assertQuiet();
  assert.match(await run("why", "n1"), /serial Z2/);
  await report("n1", { storage: storageWith({ arrays: [array("safe", 5, "failed", 1)] }) });
  assert.equal((await message()).started[0].kind, "array-failed");
});

test("a drain does not end a problem that has been announced, and its end reveals a new one", async (t) => {
  const { run, record, message } = await problemScene(t);
  record("n1", { kind: "lost", silentMs: 9000 });
  assert.equal((await message()).started.length, 1);
  await run("drain", "n[1-2]", "--no-wait");
  record("n2", { kind: "lost", silentMs: 9000 });
  assert.equal(await message(), undefined);
  await run("undrain", "n[1-2]");
  assert.match((await message()).subject, /: 1 problem started \(n2\)$/);
});

test("a node that does not return from a reboot or a reset is reported after its time, and one that was switched off is not", async (t) => {
  const { core, run, record, message, passMinutes, nodeOf } = await problemScene(t);
  await run("reboot", "n[1-2]", "--no-wait");
  for (const name of ["n1", "n2"]) record(name, { kind: "stopping" });
  await core.recoveryHistory.commanded(nodeOf("n2"));
  record("n2", { kind: "powered-off", by: "anna" });
  record("n3", { kind: "reset", by: "anna" });
  record("n3", { kind: "lost", silentMs: 9000 });
  passMinutes(19);
  assert.equal(await message(), undefined);
  passMinutes(2);
  const { started } = await message();
  assert.deepEqual(
    started.map(({ node, kind }) => `${node} ${kind}`),
    ["n1 not-returned", "n3 not-returned"],
  );
});

const caches = (down) => ({
  name: "caches",
  status: () =>
    reportOf(
      "caches",
      down.map((subject) => ({ kind: "rack-cache", subject, text: `the cache ${subject} does not work` })),
    ),
});

test("a second problem of one service is sent", async (t) => {
  const { use, message } = await problemScene(t);
  const down = ["10.9.0.5:80"];
  await use(caches(down));
  await message();
  down.push("10.9.0.6:80");
  assert.deepEqual(
    (await message()).started.map(({ subject }) => subject),
    ["10.9.0.6:80"],
  );
});

test("writes that keep failing are problems, below a full disk if there is one", async (t) => {
  const { core, log, use } = await problemScene(t);
  let isFull = true;
  const writer = new DelayedWriter({
    delayMs: 5,
    write: async () => assert.ok(!isFull, "no space"),
    log,
    failure: "cannot save events",
  });
  t.after(() => writer.stop());
  writer.changed(1);
  await use({
    name: "database",
    status: () => reportOf("", [{ kind: "database", subject: "", text: "the disk is full" }]),
  });
  await until("a failure", () => core.workMonitor.failing.size === 1);
  assert.partialDeepStrictEqual((await core.useCases.status.get()).problems, [
    { kind: "database" },
    { kind: "task", cause: "the disk is full" },
  ]);
  isFull = false;
  await until("a success", () => core.workMonitor.failing.size === 0);
});

test("a degraded array stays a problem while its report cannot be saved", async (t) => {
  const { core, report, check, nodeOf } = await problemScene(t);
  const { table } = core.nodeTables.declared.byNode.find((each) => each.table.name === "node_storage");
  const save = t.mock.method(table, "write", () => Promise.reject(new Error("no space")));
  await report("n1", { storage: storageWith({ arrays: [array("safe", 5, "degraded", 2)] }) });
  await until("an attempt", () => save.mock.callCount() > 0);
  assert.match((await check()).stdout, /array safe: level 5, degraded/);
  save.mock.restore();
  await until("it is saved", () => !table.has(nodeOf("n1").id));
  assert.equal((await table.read(nodeOf("n1").id)).arrays[0].name, "safe");
});

test("why lists the problems of a running node, including those of an unknown kind", async (t) => {
  const { core, report, nodeOf } = await problemScene(t);
  const problems = [
    { kind: "unit", subject: "site.service", message: "failed" },
    { kind: "service", subject: "x", message: "y" },
  ];
  await report("n1", { problems, missingPorts: ["zn3"] });
  const why = await core.useCases.diagnose.why("n1");
  assert.match(why.summary, /; it has 3 problems$/);
  assert.deepEqual(
    why.problems.map(({ kind }) => kind),
    ["interface", "unit", "other"],
  );
  assert.deepEqual(why.findings.slice(1), ["unit site.service: failed", "service x: y"]);
  assert.deepEqual(why.tryNext.slice(0, 2), [
    "check these NICs, their cables and their switch ports",
    `ssh root@${nodeOf("n1").ip} systemctl status --failed`,
  ]);
});

test("a boot loop is one problem from its third attempt until the node gets further", async (t) => {
  const { core, record, nodeOf } = await problemScene(t);
  const transfer = { file: "f", bytes: 1, durationMs: 1, via: "http" };
  const problems = () =>
    core.useCases.problems.ofNode(nodeOf("n1"), Date.now()).map(({ subject }) => subject);
  record("n1", { kind: "stopping" });
  const seen = [1, 2, 3, 4].map(() => {
    record("n1", { kind: "offered", client: "firmware", firmware: "bios" });
    const atStart = problems();
    record("n1", { kind: "overlay", ...transfer });
    return [...atStart, ...problems()].join();
  });
  assert.deepEqual(seen, ["", "", "boot loop,boot loop", "boot loop,boot loop"]);
  record("n1", { kind: "starting" });
  assert.deepEqual(problems(), []);

  record("n1", { kind: "failed", message: "no root" });
  record("n1", { kind: "offered", client: "firmware", firmware: "bios" });
  assert.deepEqual(problems(), ["failed"], "a reported failure outlasts the next attempt's start");
});
