import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { bootLab, expectSuccess, imageStore } from "../../support/boot-lab.ts";
import { assertKexecBoot, currentBoot, waitUntilJoined } from "../../support/kexec-boot.ts";
import { temporaryDirectory } from "../../support/temporary.ts";

const rack = bootLab();
const { lab, on, provision } = rack;
const long = { timeout: 900_000 };
after(() => lab("down"));

async function fastReboot(): Promise<string> {
  await waitUntilJoined(rack, "n001");
  return expectSuccess(await provision("reboot", "n001", "--fast"), ["reboot"]).stderr;
}

test("a node with systemd is up, with its root on a bond", long, async (t) => {
  const settings = {
    interfaces: { lan0: { card: "onboard", port: 1 }, lan1: { card: "onboard", port: 2 } },
    bonds: { bond0: { ports: ["lan0", "lan1"], mode: "active-backup" } },
  };
  const n001 = { macs: ["52:54:00:16:00:01", "52:54:00:16:01:01"], ip: "10.77.0.11", settings };
  const file = join(temporaryDirectory(t), "cluster.yaml");
  writeFileSync(file, JSON.stringify({ version: 1, nodes: { n001 } }));
  expectSuccess(await lab("up", file, "--image-store", imageStore), ["lab up"]);
});

test("systemd starts the next kernel without kexec-tools, and the bond comes up again", long, async () => {
  assert.doesNotMatch(await fastReboot(), /normal reboot/);
  await assertKexecBoot(rack, "n001", /debian-13/);
  assert.equal(await on("n001", "command -v kexec; systemctl show -P JobTimeoutUSec kexec.target"), "4min");
  assert.equal(await on("n001", "wc -w </sys/class/net/bond0/bonding/slaves"), "2");
});

test("a node whose kernel forbids kexec reboots normally, and the command says why", long, async () => {
  await on("n001", "echo 1 >/proc/sys/kernel/kexec_load_disabled");
  assert.match(await fastReboot(), /^n001: normal reboot instead of kexec: .*kexec_load_disabled$/m);
  assert.equal((await currentBoot(rack, "n001"))[0]?.kind, "offered");
});
