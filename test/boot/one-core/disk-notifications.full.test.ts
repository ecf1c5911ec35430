import assert from "node:assert/strict";
import { appendFileSync, rmSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { readOrEmpty } from "../../../server/base/os/files.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

// One node has a mirror and a scratch disk. Each test continues from the state that the previous one left.
const { lab, on, provision, paths, nodeOf, waitForPhase } = bootLab();
const [clusterFile, mailbox] = [`/run/${paths.namespace}.yaml`, `${paths.config}.messages`];
const cluster = `version: 1
nodes:
  n001:
    macs: ["52:54:00:16:00:01"]
    ip: 10.77.0.11
    settings:
      disks: { pair: { size: 100MB, count: 2 }, single: { size: 60MB, count: 1 } }
      arrays: { safe: { level: 1, disks: [pair] } }
      filesystems:
        /data: { on: { array: safe }, type: ext4 }
        /scratch: { on: { disk: single }, type: ext4, scratch: true }
`;

const inLab = async (...words) => expectSuccess(await lab(...words), words);
const story = async () => `${(await provision("why", "n001")).stdout}\n${readOrEmpty(mailbox)}`;
const waitFor = (what, ask) => eventually(what, 300, async () => (await ask()) || undefined, story);

/** A busy machine can make the node lose its heartbeat, so only the messages about storage count. */
const messages = () =>
  readOrEmpty(mailbox)
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(line))
    .filter(({ text }) => /array|disk|filesystem/.test(text));

before(async () => {
  writeFileSync(clusterFile, cluster);
  await inLab("up", clusterFile, "--image-store", imageStore, "--no-wait");
  await inLab("power", "n001", "off");
  await inLab("head", "kill");
  writeFileSync(
    paths.config,
    readOrEmpty(paths.config).replace("allowNotifications: false", "allowNotifications: true"),
  );
  appendFileSync(paths.config, `notifications: { format: json, command: "cat >>${mailbox}" }\n`);
  await inLab("head", "start");
  await inLab("power", "n001", "on");
  await waitForPhase("n001", 900, "up");
  await waitFor("a clean array", async () => (await nodeOf("n001")).storage?.arrays[0]?.state === "clean");
}, timeLimit(1200));

after(async () => {
  await lab("down");
  rmSync(clusterFile, { force: true });
});

test(
  "the image's smartctl finds no SMART on an emulated disk, which is shown but is not a problem",
  timeLimit(400),
  async () => {
    await waitFor("the readings", async () =>
      (await nodeOf("n001")).hardware.disks.every(({ smart }) => smart !== "not read yet"),
    );
    assert.match(
      (await provision("show-node", "n001")).stdout,
      /SMART not read: the disk or its controller has no SMART/,
    );
    expectSuccess(await provision("status", "--check"), ["status"]);
    assert.deepEqual(messages(), []);
  },
);

test(
  "a pulled disk gives one message with its serial number, and the end of the rebuild another",
  timeLimit(700),
  async (t) => {
    const { serial, path } = (await nodeOf("n001")).hardware.disks.find(({ bytes }) => bytes > 80e6);
    await inLab("pull-disk", "n001", serial);
    const first = await waitFor("the first message", () => messages()[0]);
    t.diagnostic(first.text);
    assert.ok(
      first.started.some(({ text }) => text.includes(serial) && text.includes(path)),
      first.text,
    );
    assert.equal((await provision("status", "--check")).exitCode, 1);

    await inLab("insert-disk", "n001", serial, "--blank");
    const second = await waitFor("the second message", () => messages()[1]);
    t.diagnostic(second.text);
    assert.deepEqual([second.ended.length, second.open], [first.started.length, 0], second.text);
    assert.equal((await nodeOf("n001")).storage.arrays[0].state, "clean");
  },
);

test("a scratch disk that dies while it is idle drains the node, and is named", timeLimit(700), async (t) => {
  const { name, serial } = (await nodeOf("n001")).hardware.disks.find(({ bytes }) => bytes < 80e6);
  await on("n001", `echo offline >/sys/block/${name}/device/state`);
  const [failure] = await waitFor("the drain", async () => (await nodeOf("n001")).jobs?.unhealthy);
  assert.match(
    `${failure.check} ${failure.message}`,
    new RegExp(`^mounts /scratch: cannot be written: .*${serial}`),
  );
  assert.match((await provision("list-nodes")).stdout, /failed \/scratch/);
  const third = await waitFor("the third message", () => messages()[2]);
  t.diagnostic(third.text);
  assert.ok(third.text.includes(serial), third.text);
});
