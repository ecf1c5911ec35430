import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { labKernelArguments } from "../../server/features/test-beds/lab/kernel-arguments.ts";
import { imageStore } from "../support/lab/boot-lab.ts";
import { treeChanges } from "../support/general/file-tree.ts";
import { headAddress, HeadVm, nodeAddress, nodeMac } from "../support/installation/head-vm.ts";
import { buildPackage } from "../support/installation/tutorial-head.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** The life of the Debian package on a Debian 13 head with systemd as PID 1. Each test continues from the one before. */
const directory = mkdtempSync(join(tmpdir(), "provision-package-"));
const limit = timeLimit(2400);
let vm: HeadVm;
let cleanSystem: Record<string, string>;

/** Logs, the package manager's state, and the NFS server's record of its clients. */
const notCompared = /^\/(?:var\/log|var\/lib\/(?:dpkg|apt)|var\/cache\/apt|var\/lib\/nfs\/nfsdcld)$/;

const head = (script: string): Promise<string> => vm.run(headAddress, script);
const node = (script: string): Promise<string> => vm.run(nodeAddress, script);
const mainPid = (): Promise<string> => head("systemctl show --property MainPID --value provision");

before(async () => {
  vm = await HeadVm.start(directory, {
    packages: ["nfs-kernel-server", "nfs-ganesha-vfs", "ipxe", "libatomic1", "libstdc++6"],
    files: [
      { path: "/opt/old.deb", source: await buildPackage(directory, { version: "1.0" }) },
      { path: "/opt/new.deb", source: await buildPackage(directory, { version: "1.1" }) },
      { path: "/opt/busybox", source: join(imageStore, "busybox") },
    ],
    script: "systemctl disable nfs-ganesha.service",
  });
  await vm.waitFor(headAddress, "systemctl is-system-running --wait");
  cleanSystem = await vm.describeFiles(notCompared);
}, limit);

after(async () => {
  await vm?.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Waits until a head other than `formerPid` serves, including its agent. */
async function waitForHead(formerPid = "0"): Promise<void> {
  const script = `test "$(systemctl show --property MainPID --value provision)" != ${formerPid}
    test -S /run/provision/agent.sock
    provision status`;
  await vm.waitFor(headAddress, script);
}

/** Reads from the NFS root past the node's cache. */
function readRoot(): Promise<string> {
  return node(
    "echo 3 >/proc/sys/vm/drop_caches; cat /proc/sys/kernel/random/boot_id; sha256sum /bin/busybox /etc/os-release",
  );
}

async function bootNode(): Promise<void> {
  await vm.bootNode();
  await vm.waitFor(nodeAddress, "test -S /run/provision/agent.sock");
  await vm.waitFor(headAddress, "provision list-nodes | grep -E '^n001 .* up( |$)'");
}

/** Kills the head and the named processes of its unit, and checks that systemd restarts it beside the same NFS server. */
async function crash(nfsServer: string, alsoKill: readonly string[] = []): Promise<void> {
  const find = (name: string): string =>
    `pgrep --cgroup /system.slice/provision.service/agent --full '${name}'`;
  const [root, server, pid] = [await readRoot(), await head(find(nfsServer)), await mainPid()];
  // These controllers are what keeps systemd from starting the next head, unless they are disabled in time.
  await vm.waitFor(
    headAddress,
    "grep memory /sys/fs/cgroup/system.slice/provision.service/cgroup.subtree_control",
  );
  await head(`kill -9 ${alsoKill.map((name) => `$(${find(name)})`).join(" ")} ${pid}`);
  assert.equal(await readRoot(), root);
  const outcome = await vm.waitFor(
    headAddress,
    `journalctl --unit provision | grep -e 219/CGROUP -e 'Failed to spawn' -e '"pid":${server},.*adopted the NFS server'`,
  );
  assert.doesNotMatch(outcome, /219\/CGROUP|Failed to spawn/);
  await waitForHead(pid);
  assert.equal(await head(find(nfsServer)), server);
  assert.equal(await readRoot(), root);
}

test("the package installs, and the service boots a node", limit, async () => {
  const kernelArguments = labKernelArguments("tcg").map((argument) => `--kernel-argument ${argument}`);
  // Neither this head nor the image busybox has chronyd.
  await head(`apt-get install -y --no-install-recommends /opt/old.deb
    provision init --interface eth0 --pool 10.77.0.200-10.77.0.250 --without ntp --image busybox --authorized-key "$(cat /root/.ssh/authorized_keys)"
    echo 'cluster: { rootJobs: true }' >>/etc/provision/provision.yaml
    cp -al /opt/busybox /var/lib/provision/images/
    provision add-node n001 --mac ${nodeMac} --ip ${nodeAddress} ${kernelArguments.join(" ")}
    systemctl enable --now provision`);
  await waitForHead();
  await bootNode();
  assert.equal(await head("stat -c %G /run/provision/api.sock"), "provision");
  assert.equal(await head("cat /proc/sys/net/ipv4/neigh/default/gc_thresh3"), "262144");
});

test("the head runs with the unit's restrictions, and can send a job to the node", limit, async () => {
  assert.match(await head(`cat /proc/${await mainPid()}/status`), /^NoNewPrivs:\t1\nSeccomp:\t2$/m);
  assert.equal(await vm.waitFor(headAddress, "cd /; mexec -n n001 hostname"), "n001");
});

test("the node keeps its root during an upgrade", limit, async () => {
  const root = await readRoot();
  // The machine's own NFS service serves the node while no head runs.
  await head("systemctl stop provision");
  assert.equal(await readRoot(), root);
  await head("systemctl start provision");
  await waitForHead();
  const pid = await mainPid();
  await head("apt-get install -y --no-install-recommends /opt/new.deb");
  await waitForHead(pid);
  assert.equal(await head("provision --version; systemctl is-enabled provision"), "1.1\nenabled");
  assert.equal(await readRoot(), root);
  assert.doesNotMatch(await node("dmesg"), /SQUASHFS error/);
  await vm.waitFor(headAddress, "provision list-nodes | grep -E '^n001 .* up( |$)'");
});

test("systemd restarts a killed head while the kernel's NFS server keeps serving", limit, async () => {
  // From here on, the head runs the NFS server and nfsdcld itself.
  await head("systemctl stop provision; systemctl disable --now nfs-server; systemctl start provision");
  await waitForHead();
  await crash("rpc.mountd");
});

test("systemd restarts a head that is killed with its agent while Ganesha keeps serving", limit, async () => {
  await head("echo 'nfs: { backend: ganesha }' >>/etc/provision/provision.yaml; systemctl restart provision");
  await waitForHead();
  await bootNode();
  await crash("ganesha.nfsd", ["mexecd", "head.mjs"]);
  const [root, pid] = [await readRoot(), await mainPid()];
  await head("dpkg-reconfigure provision");
  await waitForHead(pid);
  assert.equal(await readRoot(), root);
});

test("removing the package stops the head and keeps the data", limit, async () => {
  await head("apt-get remove -y provision");
  assert.equal(await head("pgrep --list-full --full '[g]anesha.nfsd|[l]ib.provision|[m]execd' || true"), "");
  await head("test -s /var/lib/provision/provision.db; test -s /etc/provision/provision.yaml");
});

test("purging the package leaves the file system as it was", limit, async () => {
  await head("apt-get purge -y provision; systemctl enable --now nfs-server");
  assert.ok(Object.keys(cleanSystem).length > 5000);
  assert.deepEqual(treeChanges(cleanSystem, await vm.describeFiles(notCompared)), []);
});
