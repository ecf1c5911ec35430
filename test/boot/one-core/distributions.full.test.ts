import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, beforeEach, test } from "node:test";
import { execa } from "execa";
import { Tree } from "../../../server/nodes/image/foreign-tree.ts";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { type BootLab, bootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import {
  assertGetsLiveUpdate,
  assertNoFailedUnit,
  assertRunsJob,
  importTree,
} from "../../support/images/foreign-node.ts";
import { foreignTree } from "../../support/images/foreign-trees.ts";
import { privateStore } from "../../support/images/private-store.ts";

// Each stand-in for another distribution boots with a bond under its root, a VLAN on that bond, a second bond and a RAID array.

const images = await privateStore("debian-13");
let rack: BootLab;
let labs = 0;
const lab: BootLab["lab"] = (...words) => rack.lab(...words);
const on: BootLab["on"] = (node, script) => rack.on(node, script);
const timeout = 1_800_000;
mkdirSync(images.files);
beforeEach(() => void (rack = bootLab(`test-${process.pid}-${(labs += 1)}`)));
afterEach(() => lab("down"));
after(() => images.remove());

async function boot(image: string, more: object = {}): Promise<void> {
  const file = join(images.files, "cluster.yaml");
  const macs = ["52:54:00:16:00:01", "52:54:00:16:01:01", "52:54:00:16:02:01", "52:54:00:16:03:01"];
  const settings = {
    ...more,
    interfaces: Object.fromEntries(
      macs.map((_, index) => [`lan${index}`, { card: "onboard", port: index + 1 }]),
    ),
    bonds: {
      bond0: { ports: ["lan0", "lan1"], options: { primary: "lan0" } },
      bond1: {
        ports: ["lan2", "lan3"],
        addresses: ["10.3.0.2/24"],
        mtu: 1400,
        routes: [{ to: "10.9.0.0/16", via: "10.3.0.1" }],
      },
    },
    vlans: { data: { parent: "bond0", id: 100, addresses: ["10.2.0.2/24"] } },
    disks: { scsi: { bus: "scsi", size: "134MB", count: 3 } },
    arrays: { safe: { level: 5, disks: ["scsi"], size: "rest" } },
    filesystems: { "/data": { on: { array: "safe" }, type: "ext4" } },
  };
  writeFileSync(
    file,
    JSON.stringify({ version: 1, nodes: { n001: { macs, ip: "10.77.0.11", image, settings } } }),
  );
  expectSuccess(await lab("up", file, "--memory", "768", "--image", image, "--image-store", images.store), [
    "lab up",
  ]);
}

async function assertSettingsWork(): Promise<void> {
  await assertNoFailedUnit(rack, "n001");
  assert.equal(
    await on("n001", "cat /sys/class/net/bond[01]/bonding/slaves | xargs -n 1 | sort | xargs"),
    "lan0 lan1 lan2 lan3",
    await on("n001", "ls -d /run/systemd*/network/*; journalctl -b -u systemd-networkd -o cat | tail -n 40"),
  );
  assert.equal(await on("n001", "cat /sys/class/net/bond1/mtu"), "1400");
  const addresses = await on("n001", "hostname -I");
  assert.deepEqual(addresses.trim().split(" ").sort(), ["10.2.0.2", "10.3.0.2", "10.77.0.11"]);
  assert.match(await on("n001", "cat /proc/net/route"), /^bond1\t0000090A\t0100030A/m);
  assert.match(
    await on("n001", "cat /proc/mdstat; echo kept >/data/file; findmnt -no FSTYPE /data"),
    /active raid5[^]*\next4$/,
  );
  await assertRunsJob(rack, "n001");
  await assertGetsLiveUpdate(rack, "n001");

  expectSuccess(await lab("cut", "n001", "onboard/1"), ["lab cut"]);
  const script =
    "echo 3 >/proc/sys/vm/drop_caches; cat /usr/bin/ssh >/dev/null; ls /shared >/dev/null; cat /sys/class/net/bond0/bonding/active_slave";
  assert.equal(await on("n001", script), "lan1");
}

test(
  "a tree with NetworkManager and without mdadm gets its bonds and its array, also after a reboot",
  { timeout },
  async () => {
    const { notes } = await importTree(images, "nm", await foreignTree("networkmanager"));
    assert.match(notes.join("\n"), /because the image lacks them: .*mdadm/);
    await boot("nm");
    assert.equal(
      await on("n001", "nmcli -t -f DEVICE,STATE device | grep ^bond | sort | xargs"),
      "bond0:unmanaged bond1:connected",
    );
    await assertSettingsWork();
    expectSuccess(await lab("reconnect", "n001", "onboard/1"), ["lab reconnect"]);
    expectSuccess(await rack.provision("reboot", "n001"), ["reboot"]);
    assert.equal(await on("n001", "cat /data/file"), "kept");
  },
);

test(
  "a tree with an older networkd and zstd modules boots from an archive with rootfs/ on top",
  { timeout },
  async () => {
    const archive = join(images.files, "tree.tar");
    await execa("tar", [
      "-cf",
      archive,
      "-C",
      await foreignTree("networkd"),
      "--transform=s,^\\.,rootfs,S",
      ".",
    ]);
    const { version, notes } = await importTree(images, "networkd", archive);
    assert.equal(version.system?.networkRenderer, "networkd");
    assert.match(notes.join("\n"), /account ubuntu is removed/);
    await boot("networkd");
    assert.doesNotMatch(
      await on("n001", "journalctl -b -u systemd-networkd -o cat | tac | sed '/Enumeration completed/q'"),
      /lan[01]: Link DOWN/,
    );
    await assertSettingsWork();
  },
);

test("ifupdown sets up the same network", { timeout }, async () => {
  await importTree(images, "ifupdown", await foreignTree("networkd"));
  await boot("ifupdown", { network: { renderer: "ifupdown" } });
  assert.match(await on("n001", "cat /run/network/ifstate"), /^bond1=/m);
  await assertSettingsWork();
});

test(
  "Debian 11 without an NFS client or a C++ library boots from RAM, on a kernel that is said to lack zstd",
  { timeout },
  async () => {
    const tree = new Tree(join(images.files, "minimal"));
    cpSync(await foreignTree("minimal"), tree.root, {
      recursive: true,
      verbatimSymlinks: true,
      filter: (file) => !/\/dev\/\w+$/.test(file),
    });
    const config = tree.list("/boot").find((name) => name.startsWith("config-"));
    tree.edit(`/boot/${config}`, (text) => text.replaceAll(/^CONFIG_\w+_ZSTD=y$/gm, ""));
    assert.ok(!tree.has("/sbin/mount.nfs") && !tree.has("/usr/lib/x86_64-linux-gnu/libstdc++.so.6"));
    const { version } = await importTree(images, "minimal", tree.root);
    assert.equal(readFileSync(version.initrd).toString("hex", 0, 2), "1f8b");
    assert.match((await execa("unsquashfs", ["-s", version.squashfs ?? ""])).stdout, /Compression gzip/);
    await boot("minimal", { root: "ram" });
    await assertSettingsWork();
  },
);

test("why shows the initrd's own error if the image's programs do not run", { timeout }, async () => {
  // The C library of Enterprise Linux 10 fails like this on an older processor.
  const definition = join(images.files, "broken");
  writeFiles(definition, {
    "image.yaml": "from: debian-13\n",
    "customize.sh": `#!/bin/bash\nrm /bin/sh\nprintf '#!/bin/bash\\necho CPU does not support x86-64-v3 >&2; exit 127\\n' >/bin/sh\nchmod +x /bin/sh\n`,
  });
  await images.create(["build-image", "broken", "--definition", definition]);
  const words = ["--nodes", "1", "--image", "broken", "--image-store", images.store, "--no-wait"];
  expectSuccess(await lab("up", ...words), ["lab up"]);
  await rack.waitForPhase("n001", 400, "failed");
  const { summary } = await rack.why("n001");
  assert.match(
    summary,
    /failed to start its image .*: the image's programs do not run on this machine: CPU does not support x86-64-v3$/,
  );
});

test("why shows the mount that the initrd is waiting for", { timeout }, async () => {
  expectSuccess(await lab("up", "--nodes", "1", "--image-store", images.store, "--no-wait"), ["lab up"]);
  const rules =
    "add table ip test; add chain ip test input { type filter hook input priority 0; }; add rule ip test input tcp dport 2049 iifname != lo drop";
  await execa("ip", ["netns", "exec", rack.paths.namespace, "nft", rules]);
  await eventually(
    "why names the mount",
    400,
    async () =>
      /no response to \S*mount\.nfs4? 10\.77\.0\.1:/.test((await rack.why("n001")).summary) || undefined,
    async () => (await rack.provision("why", "n001")).stdout,
  );
});
