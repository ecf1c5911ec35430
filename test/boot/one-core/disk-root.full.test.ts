import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import type { RootDiskReport } from "../../../common/root-disk.ts";
import { appendHashTree } from "../../../server/nodes/image/verity.ts";
import type { NodeResponse } from "../../../server/state/model/responses/nodes.ts";
import { bootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { readFromHead } from "../../support/head/head-socket.ts";
import { type PrivateStore, privateStore } from "../../support/images/private-store.ts";
import { scaled } from "../../support/general/time-limit.ts";

const { lab, on, paths, provision, waitForPhase, why } = bootLab();
const timeout = 1_800_000;
const second = "20991231-0000000f";
const copies = "/scratch/.provision-root";
let images: PrivateStore;
let first = "";

const cluster = `version: 1
nodes:
  n001:
    macs: ["52:54:00:12:34:01"]
    ip: 10.77.0.11
    settings:
      root: disk
      disks: { one: { bus: scsi, size: 2GB, count: 1 } }
      filesystems:
        /scratch: { on: { disk: one }, type: ext4, size: 1500MB, mode: "1777", scratch: true }
        swap: { on: { disk: one }, type: swap, size: 64MiB }
`;

before(async () => {
  images = await privateStore("debian-13");
  first = fs.readlinkSync(join(images.store, "debian-13/current"));
  await writeSecondVersion(join(images.store, "debian-13"));
  fs.mkdirSync(images.files);
  fs.writeFileSync(join(images.files, "cluster.yaml"), cluster);
});

after(async () => {
  await lab("down");
  images.remove();
});

/** Copies the current version with one more block after its squashfs, which gives it another hash. */
async function writeSecondVersion(directory: string): Promise<void> {
  await execa("cp", ["-al", join(directory, first), join(directory, second)]);
  const [manifestFile, rootFile] = ["manifest.json", "rootfs.squashfs"].map((name) => {
    const file = join(directory, second, name);
    fs.rmSync(file);
    fs.copyFileSync(join(directory, first, name), file);
    return file;
  }) as [string, string];
  const manifest = JSON.parse(fs.readFileSync(manifestFile, "utf8"));
  fs.truncateSync(rootFile, manifest.verity.dataBytes + 4096);
  const verity = await appendHashTree(rootFile, new AbortController().signal);
  const squashfsBytes = fs.statSync(rootFile).size;
  fs.writeFileSync(manifestFile, JSON.stringify({ ...manifest, version: second, verity, squashfsBytes }));
}

const succeed = async (...words: string[]) => expectSuccess(await provision(...words), words);
const findings = async (): Promise<string> => (await why("n001")).findings.join("\n");

/** Waits until the node reports a state of its root file that `holds` accepts. */
function reported(what: string, holds: (root: RootDiskReport) => boolean): Promise<RootDiskReport> {
  const ask = async (): Promise<RootDiskReport | undefined> => {
    const root = (await readFromHead<NodeResponse>(paths.socket, "/api/v1/nodes/n001")).storage?.root;
    return root !== undefined && holds(root) ? root : undefined;
  };
  return eventually(what, 300, ask, findings);
}

const stored = (version: string, holds: (root: RootDiskReport) => boolean = () => true) =>
  reported(
    `${version} is stored`,
    (root) => root.next.state === "stored" && root.next.image.endsWith(version) && holds(root),
  );

/** Returns the file behind the node's root device. */
const backingFile = () => on("n001", "cat /sys/block/dm-0/slaves/*/loop/backing_file");

/** Changes a byte in the last data block of the running version's copy, once it exists. No program needs that block of the second version. */
const damageCopy = () =>
  on(
    "n001",
    `set -e; verity=$(grep -o 'provision.verity=[^ ]*' /proc/cmdline | cut -d= -f2)
    until [ -f ${copies}/\${verity%:*}.root ]; do sleep 1; done
    printf X | dd of=${copies}/\${verity%:*}.root bs=1 seek=$((\${verity#*:} - 1)) conv=notrunc,fsync status=none`,
  );

test(
  "with a blank disk, the node boots from NFS, says so, and stores its root file",
  { timeout },
  async () => {
    const file = join(images.files, "cluster.yaml");
    expectSuccess(await lab("up", file, "--firmware", "bios", "--image-store", images.store), ["lab up"]);
    await stored(first);
    assert.match(
      await findings(),
      /root=disk: this boot uses NFS, because no disk had the file system \/scratch/,
    );
  },
);

test("the running node fetches a new version in advance", { timeout }, async () => {
  await succeed("promote-image", `debian-13@${second}`);
  await stored(second);
  assert.equal(await on("n001", `ls ${copies} | grep -c '\\.root$'`), "2");
});

test("the next boot uses the disk, and the node runs on without the head", { timeout }, async () => {
  // This boot also adds a partition to the disk that it runs from, which the next test checks.
  const cache = 'filesystems./cache={"on":{"disk":"one"},"type":"ext4","size":"rest"}';
  await succeed("set-node", "n001", "--setting", cache, "--setting", "rootDisk=/scratch");
  await succeed("reboot", "n001", "--timeout", `${scaled(600)}`);
  assert.deepEqual((await stored(second, ({ source }) => source === "disk")).notes, []);
  assert.match(await backingFile(), /\/\.provision-root\/[0-9a-f]{64}\.root$/);
  assert.equal(await on("n001", "findmnt -no FSTYPE /scratch; systemctl --failed --no-legend"), "ext4");
  assert.doesNotMatch(await on("n001", "cat /proc/self/mountstats"), /debian-13/);

  expectSuccess(await lab("head", "kill"), ["lab head kill"]);
  await on("n001", "echo 3 >/proc/sys/vm/drop_caches && cat /usr/bin/[a-c]* >/dev/null");
  expectSuccess(await lab("head", "start"), ["lab head start"]);
  await waitForPhase("n001", 120, "up");
});

test("swap and an added file system share the disk with the root file", { timeout }, async () => {
  const partitions = await on("n001", "lsblk --noheadings --raw --output PARTLABEL,FSTYPE /dev/sda[0-9]");
  assert.deepEqual(partitions.split("\n"), ["/scratch ext4", "swap swap", "/cache ext4"]);
  assert.equal(
    await on("n001", "swapon --show=NAME --noheadings; findmnt -no SOURCE /cache"),
    "/dev/sda2\n/dev/sda3",
  );
  assert.match((await provision("show-node", "n001")).stdout, /swap: swap on disk one, 67\.1 MB$/m);
  assert.doesNotMatch(await findings(), /disks: /);
});

test("a byte that changes while the node runs is refused, named and repaired", { timeout }, async () => {
  await damageCopy();
  const lastBlock = "skip=$(($(cat /sys/block/dm-0/size) / 8 - 1))";
  const read = `dd if=/dev/dm-0 of=/dev/null bs=4096 ${lastBlock} iflag=direct 2>&1 || true`;
  assert.match(await on("n001", read), /Input\/output error/);
  await stored(second, ({ notes }) => notes.length > 0);
  assert.match(await findings(), /the copy on the disk that this boot uses is damaged and was discarded/);
});

test("after a power cut, a damaged copy is discarded and fetched again", { timeout }, async () => {
  await damageCopy();
  expectSuccess(await lab("power", "n001", "reset"), ["lab power"]);
  await waitForPhase("n001", 600, "root");
  await stored(second, ({ source }) => source === "nfs");
  assert.match(await findings(), /uses NFS, because the copy on \/scratch .* was discarded: .* is damaged/);
  assert.doesNotMatch(await on("n001", `ls ${copies}`), /damaged/);
});

test("without its disk, the node boots from NFS and says so", { timeout }, async () => {
  expectSuccess(await lab("power", "n001", "off"), ["lab power"]);
  expectSuccess(await lab("pull-disk", "n001", "disk1"), ["lab pull-disk"]);
  expectSuccess(await lab("power", "n001", "on"), ["lab power"]);
  await waitForPhase("n001", 600, "root");
  await reported("the copy has failed", ({ next }) => next.error === "/scratch is not mounted");
  assert.match(await findings(), /uses NFS, because no disk had the file system \/scratch/);
});
