import assert from "node:assert/strict";
import { chmodSync, existsSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { RolloutResponse } from "../../server/model/responses/rollouts.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/boot-lab.ts";
import { type PrivateStore, privateStore } from "../support/private-store.ts";

const { lab, on, json, provision, eventsOf, nodeOf } = bootLab();
const long = { timeout: 900_000 };
const [good, broken] = ["20990101-00000001", "20990101-00000002"];
let images: PrivateStore;

before(async () => {
  images = await privateStore("busybox");
  await execa("cp", ["-al", join(imageStore, "debian-13"), images.store]);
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

async function currentBoot(node: string) {
  const events = await eventsOf(node);
  const boot = Math.max(...events.map((event) => event.boot));
  return events.filter((event) => event.boot === boot);
}

/** An emulated node can miss reports while its agent joins the cluster, and a rollout leaves out nodes that are lost. */
async function waitUntilIdle(node: string): Promise<void> {
  await eventually(`${node} has joined the cluster`, 300, async () => {
    const { phase, jobs } = await nodeOf(node);
    return (phase === "up" && jobs?.guests === 0) || undefined;
  });
}

async function assertKexecBoot(node: string, image: RegExp): Promise<void> {
  const events = await currentBoot(node);
  const kinds = events.map(({ kind }) => kind);
  assert.match(events[0]?.text ?? "", /with kexec/, kinds.join());
  for (const kind of ["kernel", "initrd", "overlay", "root", "up"] as const)
    assert.ok(kinds.includes(kind), kinds.join());
  assert.match(events.find(({ kind }) => kind === "kernel")?.text ?? "", image);
}

test("two nodes are up, one with BIOS and one with UEFI", long, async () => {
  const options = ["--image", "busybox", "--image-store", images.store, "--onboard", "virtio,e1000"];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  for (const node of ["n001", "n002"]) await waitUntilIdle(node);
});

test("a new version is rolled out with kexec, one node at a time", long, async () => {
  await addVersion(good);
  await succeed("promote-image", `busybox@${good}`);
  const { rollout } = await json<{ rollout: RolloutResponse }>("reboot", "all", "--fast", "--batch", "1");
  assert.deepEqual([rollout.state, rollout.healthy, rollout.fallbacks], ["done", ["n001", "n002"], []]);
  for (const node of rollout.healthy) await assertKexecBoot(node, new RegExp(good));
  const firstUp = (await currentBoot("n001")).find(({ kind }) => kind === "up");
  const [secondStart] = await currentBoot("n002");
  assert.ok(firstUp && secondStart && firstUp.sequence < secondStart.sequence);
});

test("a broken version costs only one node, and the printed commands bring it back", long, async () => {
  const directory = await addVersion(broken);
  // Whichever form of the root the nodes mount, it is unusable.
  rmSync(join(directory, "rootfs/usr/sbin"), { recursive: true });
  const file = join(directory, "rootfs.squashfs");
  if (existsSync(file)) replaceLink(file, readFileSync(file).fill(0, 0, 4096));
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
  await waitUntilIdle("n001");
});

test("a node whose kernel forbids kexec reboots normally, and the command says why", long, async () => {
  await on("n001", "echo 1 >/proc/sys/kernel/kexec_load_disabled");
  const { stderr } = await succeed("reboot", "n001", "--fast");
  assert.match(stderr, /^n001: normal reboot instead of kexec: .*kexec_load_disabled$/m);
  assert.equal((await currentBoot("n001"))[0]?.kind, "offered");
});

test("systemd starts the next kernel without kexec-tools, over a bond", long, async () => {
  await succeed("power", "off", "n002");
  const ports = [1, 2].map((port) => `interfaces.lan${port}={"card":"onboard","port":${port}}`);
  const settings = [...ports, "bonds.bond0.ports=lan1,lan2"].flatMap((setting) => ["--setting", setting]);
  await succeed("set-node", "n001", "--image", "debian-13", ...settings);
  await succeed("reboot", "n001", "--fast");
  await waitUntilIdle("n001");
  assert.equal(await on("n001", "command -v kexec; systemctl show -P JobTimeoutUSec kexec.target"), "4min");
  await succeed("reboot", "n001", "--fast");
  await assertKexecBoot("n001", /debian-13/);
  assert.equal(await on("n001", "wc -w </sys/class/net/bond0/bonding/slaves"), "2");
});
