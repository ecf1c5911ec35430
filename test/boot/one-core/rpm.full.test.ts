import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { writeFiles } from "../../support/images/apt-repository.ts";
import { imageStore } from "../../support/lab/boot-lab.ts";
import { createElTree } from "../../support/images/el-tree.ts";
import { describeTree, treeChanges } from "../../support/general/file-tree.ts";
import { buildPackages, publicDirectory } from "../../support/installation/installed.ts";
import { createRack, type Rack } from "../../support/network/netns.ts";
import { buildRpm } from "../../support/images/rpm-repository.ts";
import { timeLimit } from "../../support/general/time-limit.ts";
import {
  bootNode,
  kernelMounts,
  nodeIsUp,
  startTree,
  type TreeMachine,
} from "../../support/installation/tree-machine.ts";

/** The life of the rpm in a stand-in for Enterprise Linux 9, which has no systemd. Each test continues from the one before. */
const directory = publicDirectory();
const root = join(directory, "el9");
const limit = timeLimit(1800);
const env = ["PATH=/usr/sbin:/usr/bin"];
let rpms: { nodeImage: string; old: string; new: string };
let rack: Rack;
let head: TreeMachine;
let cleanSystem: Record<string, string>;

/** The state and the logs of the package manager. */
const notCompared = /^\/var\/(?:log|lib\/(?:rpm|dnf)|cache\/dnf)$/;

/** Runs Debian's dnf on the tree. With `systemd`, the scriptlets take systemd to be running. */
async function dnf(words: readonly string[], { systemd = false } = {}) {
  const script = `root=$1; shift; ${kernelMounts}; ${systemd ? 'mkdir -p "$root/run/systemd/system";' : ""} exec "$@"`;
  const flags = [
    "-y",
    `--installroot=${root}`,
    "--releasever=9",
    "--noplugins",
    "--setopt=reposdir=/nonexistent",
  ];
  // With systemd, the scriptlets apply sysctls, which must not reach the network of this machine.
  return await execa(
    "unshare",
    ["--mount", "--net", "sh", "-ec", script, "sh", root, "dnf", ...flags, ...words],
    {
      env: { HOME: directory, LC_ALL: "C", PATH: "/usr/sbin:/usr/bin" },
      extendEnv: false,
      all: true,
      reject: false,
    },
  );
}

/** dnf exits with 0 after a scriptlet has failed. */
async function change(words: readonly string[], options = {}): Promise<string> {
  const { all, exitCode } = await dnf(words, options);
  assert.equal(exitCode, 0, all);
  assert.doesNotMatch(all, /scriptlet failed|\bapt\b/, all);
  return all;
}

/** Records in rpm's database that the tree has EL's packages, with a version of the C library. */
async function declareSystem(glibc: string): Promise<void> {
  const names =
    "/bin/sh bash coreutils findutils sed tar util-linux perl-interpreter hostname shadow-utils iproute libatomic libgcc libstdc++ nfs-utils";
  await change([
    "install",
    await buildRpm(directory, { name: "glibc", version: glibc, tags: [`Provides: ${names}`], files: {} }),
  ]);
}

async function startHead(): Promise<void> {
  await head.run("provision serve >>/run/head.log 2>&1 & echo $! >/run/head.pid");
  await head.waitFor("test -S /run/provision/agent.sock && provision status || ! cat /run/head.log");
}

const stopHead = 'kill "$(cat /run/head.pid)"; while test -e "/proc/$(cat /run/head.pid)"; do sleep 1; done';

/** Reads the node's root past its cache, in a job. */
const readRoot =
  "mexec -n n001 sh -c 'echo 3 >/proc/sys/vm/drop_caches; cat /proc/sys/kernel/random/boot_id; sha256sum /usr/bin/tar'";

before(async () => {
  const flags = ["--format", "rpm", "--version"];
  const [nodeImage = "", old = ""] = await buildPackages(
    directory,
    ...flags,
    "1.0~rc1",
    "--node-image",
    imageStore,
  );
  rpms = { nodeImage, old, new: (await buildPackages(directory, ...flags, "1.0")).join("") };
  // Debian's rpm would keep its database in the home directory.
  writeFiles(directory, { ".rpmmacros": "%_dbpath /var/lib/rpm\n" });
  await createElTree(root);
  rack = await createRack({ clients: [] });
}, limit);

after(async () => {
  await rack?.dispose();
  rmSync(directory, { recursive: true, force: true });
});

test("the rpm is refused with EL 8's C library, and on another architecture", limit, async () => {
  await declareSystem("2.28");
  cleanSystem = describeTree(root, notCompared);
  assert.match((await dnf(["install", rpms.old])).all, /nothing provides glibc >= 2\.34/);
  await declareSystem("2.34");
  assert.match(
    (await dnf(["--forcearch=aarch64", "install", rpms.old])).all,
    /does not have a compatible architecture/,
  );
  assert.deepEqual(treeChanges(cleanSystem, describeTree(root, notCompared)), []);
});

test("removing a package that was never used restores the tree", limit, async () => {
  await change(["install", rpms.old]);
  assert.match(readFileSync(join(root, "etc/group"), "utf8"), /^provision:/m);
  await change(["remove", "provision"]);
  assert.deepEqual(treeChanges(cleanSystem, describeTree(root, notCompared)), []);
});

test("the two packages install, and the head boots a node that runs a job", limit, async () => {
  await change(["install", rpms.old, rpms.nodeImage]);
  head = startTree(rack, root, { argv: ["bash", "-c", "while :; do sleep 1000; done"], env });
  assert.equal(await head.waitFor("getconf GNU_LIBC_VERSION; command -v apt-get dpkg || true"), "glibc 2.34");
  await head.run(`provision init --interface br0 --pool 10.77.0.200-10.77.0.250
    echo 'cluster: { rootJobs: true }' >>/etc/provision/provision.yaml`);
  await startHead();
  await bootNode(rack, head, directory);
  assert.equal(await head.waitFor("mexec -n n001 hostname"), "n001");
});

test("doctor finds no failure, and its advice is for EL", limit, async (t) => {
  const report = await head.run("provision doctor");
  t.diagnostic(report);
  assert.match(report, /^ok +nfs server +NFS-Ganesha$/m);
  assert.match(report, /^ok +loader BIOS +\/var\/lib\/provision\/images\/debian-13\//m);
  assert.match(report, /^ok +ntp .* from the image debian-13@/m);
  assert.match(report, /try: Enterprise Linux has no suitable package for umoci; /);
  assert.doesNotMatch(report + (await head.run("cat /run/head.log")), /\bapt\b/);
});

test("an upgrade asks systemd to restart the head, and the node keeps its root", limit, async () => {
  const earlier = await head.waitFor(readRoot);
  writeFiles(root, { "usr/bin/systemctl": '#!/bin/sh\necho "$*" >>/tmp/systemctl\n' });
  await change(["install", rpms.new], { systemd: true });
  assert.equal(
    readFileSync(join(root, "tmp/systemctl"), "utf8"),
    "daemon-reload\nis-active provision.service\ntry-restart provision.service\n",
  );
  await head.run(`rm /usr/bin/systemctl /tmp/systemctl; ${stopHead}`);
  await startHead();
  assert.equal(await head.run("provision --version; getent group provision | grep -c ."), "1.0\n1");
  assert.equal(await head.waitFor(readRoot), earlier);
  await head.waitFor(nodeIsUp);
});

test("removing the packages keeps the data, and a purge restores the tree", limit, async () => {
  await head.run(stopHead);
  await rack.dispose();
  await change(["remove", "provision", "provision-node-image"]);
  assert.deepEqual(
    ["usr/lib/provision", "etc/provision/provision.yaml", "var/lib/provision/provision.db"].map((path) =>
      existsSync(join(root, path)),
    ),
    [false, true, true],
  );
  await change(["install", rpms.new]);
  const purge = `root=$1; ${kernelMounts}; chroot "$root" provision uninstall --purge --yes`;
  const { stdout } = await execa("unshare", ["--mount", "sh", "-ec", purge, "sh", root], {
    env: { PATH: "/usr/sbin:/usr/bin" },
    extendEnv: false,
  });
  assert.match(stdout, /dnf remove provision$/);
  await change(["remove", "provision"]);
  assert.deepEqual(treeChanges(cleanSystem, describeTree(root, notCompared)), []);
});
