import assert from "node:assert/strict";
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { readOrEmpty } from "../../../server/base/os/files.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

// One node has a mirror. Each test continues from the state that the previous one left.
const { lab, provision, paths, nodeOf, waitForPhase } = bootLab();
const [clusterFile, mailbox] = [`/run/${paths.namespace}.yaml`, `${paths.config}.messages`];
const cluster = `version: 1
nodes:
  n001:
    macs: ["52:54:00:16:00:01"]
    ip: 10.77.0.11
    settings:
      recovery: { powerCycle: false, bootSeconds: 30 }
      disks: { pair: { size: 100MB, count: 2 } }
      arrays: { safe: { level: 1, disks: [pair] } }
      filesystems: { /data: { on: { array: safe }, type: ext4 } }
`;

const inLab = async (...words) => expectSuccess(await lab(...words), words);
const run = async (...words) => expectSuccess(await provision(...words), words);
const story = async () => `${(await provision("why", "n001")).stdout}\n${readOrEmpty(mailbox)}`;
const waitFor = (what, ask) => eventually(what, 600, async () => (await ask()) || undefined, story);
const waitForArray = (state) =>
  waitFor(`a ${state} array`, async () => (await nodeOf("n001")).storage?.arrays[0]?.state === state);

/** A problem is confirmed after 5 s, and sent 15 s later. */
async function assertQuiet() {
  await sleep(30_000);
  assert.equal(readOrEmpty(mailbox), "");
  await run("status", "--check");
}

before(async () => {
  writeFileSync(clusterFile, cluster);
  await inLab("up", clusterFile, "--image-store", imageStore);
  await waitForArray("clean");
  await inLab("head", "kill");
  const config = readOrEmpty(paths.config);
  writeFileSync(paths.config, config.replace("allowNotifications: false", "allowNotifications: true"));
  appendFileSync(paths.config, `notifications: { format: json, command: "cat >>${mailbox}" }\n`);
  await inLab("head", "start");
  await waitForPhase("n001", 120, "up");
}, timeLimit(1200));

after(async () => {
  await lab("down");
  rmSync(clusterFile, { force: true });
});

test("a rollout sends no message", timeLimit(1200), async () => {
  await run("reboot", "all", "--batch", "1");
  await assertQuiet();
});

test("the repair of a drained node sends no message", timeLimit(1800), async () => {
  const { serial } = (await nodeOf("n001")).hardware.disks[1];
  await run("drain", "n001");
  await inLab("pull-disk", "n001", serial);
  await waitForArray("degraded");
  await assertQuiet();
  await inLab("power", "n001", "off");
  await assertQuiet();
  await inLab("power", "n001", "on");
  await waitForPhase("n001", 900, "up");
  await inLab("insert-disk", "n001", serial, "--blank");
  await waitForArray("clean");
  await waitFor("no problem", async () => !JSON.parse((await run("why", "n001", "--json")).stdout).problems);
  await run("undrain", "n001");
  await assertQuiet();
});

test("a node that stays off after its reboot sends one message", timeLimit(1200), async (t) => {
  await run("reboot", "n001", "--no-wait");
  await waitForPhase("n001", 300, "down");
  await inLab("power", "n001", "off");
  const { text, started } = JSON.parse(await waitFor("a message", () => readOrEmpty(mailbox)));
  t.diagnostic(text);
  assert.deepEqual(
    started.map(({ kind }) => kind),
    ["not-returned"],
  );
  assert.equal((await provision("status", "--check")).exitCode, 1);
});
