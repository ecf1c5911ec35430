import assert from "node:assert/strict";
import { mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { execa } from "execa";
import { leftOut } from "../../../server/nodes/image/squashfs.ts";
import { createImageCatalog } from "../../../server/nodes/image/versions.ts";
import { buildPackage } from "../../support/images/apt-repository.ts";
import { bootLab, expectSuccess } from "../../support/lab/boot-lab.ts";
import { assertNoFailedUnit, assertRunsJob } from "../../support/images/foreign-node.ts";
import { privateStore } from "../../support/images/private-store.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const images = await privateStore("debian-13");
const catalog = createImageCatalog(images.store);
const rack = bootLab();
after(async () => {
  await rack.lab("down");
  images.remove();
});

/** Lists the mode, owner, link target or checksum of everything below the working directory. */
const listing = String.raw`find . -printf '%P %M %U:%G %l\n' -type c -exec stat -c '%n %t:%T' {} +
  find . -type f -printf '%P\0' | xargs -0 md5sum | sed -E 's/^(\S+)  (.*)/\2 \1/'`;

async function filesOf(root: string): Promise<Set<string>> {
  return new Set((await execa("sh", ["-ec", listing], { cwd: root, lines: true })).stdout);
}

/** Reads a root file with the kernel's driver, as a node does. */
async function filesInRootFile(file: string): Promise<Set<string>> {
  const script = `mount -t squashfs -o ro,loop "$0" "$1"; cd "$1"; ${listing}`;
  const words = ["--mount", "sh", "-ec", script, file, images.files];
  return new Set((await execa("unshare", words, { lines: true })).stdout);
}

test(
  "an image that was changed five times has the files of one that was built at once",
  timeLimit(1800),
  async () => {
    mkdirSync(images.files, { recursive: true });
    const files = {
      "etc/modprobe.d/site.conf": "options loop max_loop=11\n",
      "DEBIAN/postinst": "#!/bin/sh -e\necho 'edited in place' >>/usr/share/base-files/motd\n",
    };
    await buildPackage(images.files, { name: "site", files });
    const packages = ["htop", "rsync", join(images.files, "site.deb"), "nano", "gawk"];
    const base = catalog.find("debian-13");
    const baseFiles = await filesOf(base.root);

    const initrds = [];
    for (const name of packages) {
      const { version } = await images.create(["build-image", "changed", "--package", name]);
      initrds.push(statSync(join(images.store, "changed", version.version, "initrd.img")).ino);
    }
    const isKept = initrds.slice(1).map((inode, index) => inode === initrds[index]);
    assert.deepEqual(isKept, [true, false, true, true]);
    await images.create(["build-image", "once", "--package", packages.join()]);

    const [changed, once] = [catalog.find("changed"), catalog.find("once")];
    const tree = await filesOf(changed.root);
    // apt lists the dependencies that it has added in the order of their installation.
    const marks = "var/lib/apt/extended_states";
    const marksOf = (root: string): string[] => readFileSync(join(root, marks), "utf8").split("\n\n").sort();
    assert.deepEqual(marksOf(changed.root), marksOf(once.root));
    const different = tree.symmetricDifference(await filesOf(once.root));
    assert.deepEqual(
      [...different].filter((line) => !line.startsWith(`${marks} `)),
      [],
    );
    const isLeftOut = (line: string): boolean => leftOut.some((name) => line.startsWith(name));
    const unequal = tree.symmetricDifference(await filesInRootFile(changed.squashfs));
    assert.deepEqual(
      [...unequal].filter((line) => !isLeftOut(line)),
      [],
    );
    assert.deepEqual([...baseFiles.symmetricDifference(await filesOf(base.root))], []);
  },
);

test("the changed image boots from its verified root file", timeLimit(900), async () => {
  const up = await rack.lab("up", "--nodes", "1", "--image", "changed", "--image-store", images.store);
  expectSuccess(up, ["lab up"]);
  await assertNoFailedUnit(rack, "n001");
  await assertRunsJob(rack, "n001");
  assert.match(
    await rack.on("n001", "cat /proc/cmdline"),
    new RegExp(catalog.find("changed").verity.rootHash),
  );
  const script = "gawk 'BEGIN { print 6 * 7 }'; cat /sys/module/loop/parameters/max_loop";
  assert.equal(await rack.on("n001", script), "42\n11");
});
