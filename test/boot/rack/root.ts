import assert from "node:assert/strict";
import { test } from "node:test";
import type { BootLab } from "../../support/lab/boot-lab.ts";
import { readsAgainAfter, stopHead } from "../../support/lab/lab-root.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/** Registers the tests of the root file system. n001 must be up from the root file, and n002 from the directory. */
export function testRoots(rack: BootLab): void {
  const { on } = rack;

  test("the root is read-only and below an overlay in RAM", async () => {
    const script = [
      "findmnt -no FSTYPE /",
      "df --output=fstype $(findmnt -no OPTIONS / | tr , '\\n' | sed -n s/upperdir=//p) | tail -1",
      "findmnt -no OPTIONS / | tr , '\\n' | sed -n s/lowerdir=//p",
      "touch /etc/written-by-test && ls /etc/written-by-test",
    ];
    for (const node of ["n001", "n002"])
      assert.equal(
        await on(node, script.join("; ")),
        "overlay\ntmpfs\n/run/rootfsbase\n/etc/written-by-test",
      );
  });

  test("by default, the root is the image's file on NFS, under dm-verity and without a second cache", async () => {
    assert.match(
      await on("n001", "cat /proc/cmdline"),
      / root=nfsfile:10\.77\.0\.1:\S+\/rootfs\.squashfs:ro,/,
    );
    const script =
      "findmnt -nt squashfs -o SOURCE /run/rootfsbase; dmsetup status provision-root; losetup -nO RO,DIO";
    assert.match(await on("n001", script), /^\/dev\/mapper\/provision-root\n0 \d+ verity V.*\n *1 +1$/);
  });

  test("with root=nfs-directory, the root is the image's directory, which a node cannot write to", async () => {
    const source = "findmnt -nt nfs4 -o SOURCE /run/rootfsbase";
    assert.match(await on("n002", source), /^10\.77\.0\.1:\S+\/debian-13\/[^/]+\/rootfs$/);
    const write = `mount -t nfs4 -o rw,vers=4.1 $(${source}) /mnt; touch /mnt/etc/new 2>&1; umount /mnt`;
    assert.match(await on("n002", write), /Read-only file system/);
  });

  test("the root's mount keeps its order at shutdown when systemd has unmounted its top layer", async () => {
    const order = "systemd-analyze dump run-rootfsbase.mount | grep 'After: local-fs-pre.target'";
    assert.match(await on("n002", order), /origin-file/);
  });

  test(
    "nodes read from the file and the directory through a restart of the head",
    timeLimit(600),
    async (t) => {
      t.diagnostic(await readsAgainAfter(rack, ["n001", "n002"], () => stopHead(rack)));
    },
  );
}
