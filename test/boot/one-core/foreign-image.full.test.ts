import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { bootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import {
  assertGetsLiveUpdate,
  assertNoFailedUnit,
  assertRunsJob,
  importTree,
} from "../../support/images/foreign-node.ts";
import { foreignTree } from "../../support/images/foreign-trees.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

// A Debian 12 tree with NetworkManager stands in for Enterprise Linux 9. Each test continues from the state of the previous one.

const images = await privateStore("debian-13");
const rack = bootLab();
const { lab, on } = rack;
after(async () => {
  await lab("down");
  images.remove();
});

test(
  "a tree without dracut, networkd and libatomic is imported with one command",
  timeLimit(1800),
  async () => {
    const tree = await foreignTree("networkmanager");
    for (const file of ["bin/dracut", "lib/systemd/systemd-networkd", "lib/x86_64-linux-gnu/libatomic.so.1"])
      assert.ok(!existsSync(join(tree, "usr", file)), file);
    const { version, notes } = await importTree(images, "site", tree);
    assert.deepEqual(version.system, {
      networkRenderer: "networkmanager",
      timeService: "chrony",
      ssh: true,
      selinux: true,
    });
    assert.ok(version.kernelArguments.includes("selinux=0"));
    assert.match(notes.join("\n"), /SELinux off/);
    const common = readFileSync(join(images.store, "debian-13/current/rootfs/boot/initrd-common.img"));
    assert.ok(readFileSync(version.initrd).includes(common), "the initrd contains that of debian-13");
  },
);

test("it boots its own kernel to up, with no failed unit", timeLimit(1800), async () => {
  const words = ["--nodes", "1", "--firmware", "bios", "--image", "site", "--image-store", images.store];
  expectSuccess(await lab("up", ...words), ["lab up"]);
  await assertNoFailedUnit(rack, "n001");
  assert.match(await on("n001", "uname -r"), /^6\.1\./);
  assert.equal(await on("n001", "findmnt -no FSTYPE /shared"), "nfs4");
});

test("NetworkManager leaves the boot NIC and the name servers alone, and the address does not expire", async () => {
  assert.equal(await on("n001", "nmcli -t -f TYPE,STATE device | grep ^ethernet"), "ethernet:unmanaged");
  assert.match(await on("n001", "ip -o -4 address show scope global"), /valid_lft forever/);
  assert.match(await on("n001", "cat /etc/resolv.conf"), /^nameserver 10\.77\.0\.1$/m);
});

test("chrony gets the time from the head", async () => {
  await eventually(
    "the head has answered chrony",
    60,
    async () => /,10\.77\.0\.1,\d+,\d+,[1-9]/.test(await on("n001", "chronyc -c -n sources")) || undefined,
    () => on("n001", "chronyc -n sources"),
  );
});

test("the node runs a user's job", () => assertRunsJob(rack, "n001"));

test("the node gets a live update", () => assertGetsLiveUpdate(rack, "n001"));
