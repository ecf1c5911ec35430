import assert from "node:assert/strict";
import { chmodSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { RolloutResponse } from "../../server/state/model/responses/rollouts.ts";
import { bootLab, expectSuccess } from "../support/lab/boot-lab.ts";
import { assertKexecBoot, currentBoot, waitUntilJoined } from "../support/lab/kexec-boot.ts";
import { type PrivateStore, privateStore } from "../support/images/private-store.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const rack = bootLab();
const { lab, on, json, provision, nodeOf } = rack;
const long = timeLimit(1800);
const [good, broken] = ["20990101-00000001", "20990101-00000002"];
let images: PrivateStore;

before(async () => {
  images = await privateStore("busybox");
});
after(async () => {
  await lab("down");
  images.remove();
});

/** Adds a version of busybox that consists of hard links to the current one. Returns its directory. */
async function addVersion(version: string): Promise<string> {
  const image = join(images.store, "busybox");
  await execa("cp", ["-al", join(image, readlinkSync(join(image, "current"))), join(image, version)]);
  const file = join(image, version, "manifest.json");
  replaceLink(file, JSON.stringify({ ...JSON.parse(readFileSync(file, "utf8")), version }));
  return join(image, version);
}

/** Replaces a file without changing the other versions that share it. */
function replaceLink(file: string, content: string | Buffer): void {
  rmSync(file);
  writeFileSync(file, content);
  chmodSync(file, 0o644);
}

const succeed = async (...words: string[]) => expectSuccess(await provision(...words), words);

test("two nodes are up, one with BIOS and one with UEFI", long, async () => {
  // kexec needs about 250 MiB, which leaves little margin on a UEFI machine of the default size.
  const options = ["--image", "busybox", "--memory", "768", "--image-store", images.store];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  for (const node of ["n001", "n002"]) await waitUntilJoined(rack, node);
});

test("a new version is rolled out with kexec, one node at a time", long, async () => {
  await addVersion(good);
  await succeed("promote-image", `busybox@${good}`);
  const { rollout } = await json<{ rollout: RolloutResponse }>("reboot", "all", "--fast", "--batch", "1");
  assert.deepEqual([rollout.state, rollout.healthy, rollout.fallbacks], ["done", ["n001", "n002"], []]);
  for (const node of rollout.healthy) await assertKexecBoot(rack, node, new RegExp(good));
  const firstUp = (await currentBoot(rack, "n001")).find(({ kind }) => kind === "up");
  const [secondStart] = await currentBoot(rack, "n002");
  assert.ok(firstUp && secondStart && firstUp.sequence < secondStart.sequence);
});

test("a broken version costs only one node, and the printed commands bring it back", long, async () => {
  const directory = await addVersion(broken);
  const file = join(directory, "rootfs.squashfs");
  replaceLink(file, readFileSync(file).fill(0, 0, 4096));
  await succeed("promote-image", `busybox@${broken}`);
  const bootOfSecond = await on("n002", "cat /proc/sys/kernel/random/boot_id");

  const { exitCode, stdout } = await provision("reboot", "all", "--fast", "--batch", "1");
  assert.equal(exitCode, 1, stdout);
  assert.match(stdout, /^rollout 2 stopped at n001: its boot failed\n\nn001 failed to /m);
  assert.match(stdout, /^not touched: n002$/m);
  assert.equal((await nodeOf("n002")).phase, "up");
  assert.equal(await on("n002", "cat /proc/sys/kernel/random/boot_id"), bootOfSecond);

  const commands = stdout.split("To roll back:\n")[1]?.split("\n") ?? [];
  const words = commands.map((line) =>
    line.replace(/#.*/, "").replaceAll("'", "").trim().split(" ").slice(1),
  );
  assert.deepEqual(words, [
    ["promote-image", `busybox@${good}`],
    ["power", "cycle", "n001"],
  ]);
  for (const each of words) await succeed(...each);
  await waitUntilJoined(rack, "n001");
});
