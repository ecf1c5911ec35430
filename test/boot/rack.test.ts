import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { JobRecord } from "../../agent/jobs/job-record.ts";
import type { WhyResponse } from "../../server/state/model/responses/boots.ts";
import type { EventsResponse } from "../../server/state/model/responses/events.ts";
import type { NodesResponse } from "../../server/state/model/responses/nodes.ts";
import {
  bootLab,
  eventually,
  expectSuccess,
  machineBefore,
  namespaceInode,
  tracesOf,
  waitForNoFindings,
} from "../support/boot-lab.ts";
import { longTest } from "../support/long-test.ts";
import { type BrokenImages, brokenImages, removeOldStores } from "../support/broken-images.ts";
import { testAccounts } from "./rack/accounts.ts";
import { testAdministration } from "./rack/administration.ts";
import { testClock } from "./rack/clock.ts";
import { testFiles } from "./rack/files.ts";
import { testHealth } from "./rack/health.ts";
import { heartbeatTests } from "./rack/heartbeats.ts";
import { testLimits } from "./rack/limits.ts";
import { testLocks } from "./rack/locks.ts";
import { testMounts } from "./rack/mounts.ts";
import { networkServiceTests } from "./rack/network-services.ts";
import { testRoots } from "./rack/root.ts";
import { testWatchdog } from "./rack/watchdog.ts";
import { testRotation } from "./rack/rotation.ts";
import { wireWatch } from "./rack/wire.ts";

/** One rack for all: two nodes are booted once, and everything is asked of them in the order of this file. */
const rack = bootLab();
const { lab, on, json, provision, status, paths, nodeOf, why, waitForPhase } = rack;
const nodes = [
  { name: "n001", ip: "10.77.0.11", mac: "52:54:00:77:00:01", firmware: "bios" },
  { name: "n002", ip: "10.77.0.12", mac: "52:54:00:77:00:02", firmware: "uefi" },
];
const wire = wireWatch(rack, "n002", "52:54:00:77:00:02", "n001");
const machine = machineBefore();
let images: BrokenImages | undefined;
let inode: number | undefined;

before(
  async () => {
    removeOldStores();
    images = await brokenImages();
    expectSuccess(
      await lab("up", "--nodes", "2", "--firmware", "bios,uefi", "--image-store", images.store, "--no-wait"),
      ["lab up"],
    );
    expectSuccess(await lab("power", "n002", "off"), ["power off"]);
    expectSuccess(await provision("set-node", "n002", "--setting", "root=nfs-directory"), ["set-node"]);
    await wire.begin();
    expectSuccess(await lab("power", "n002", "on"), ["power on"]);
    await Promise.all(nodes.map(({ name }) => waitForPhase(name, 480, "up")));
    inode = namespaceInode(paths);
  },
  { timeout: 540_000 },
);

after(async () => {
  await lab("down");
  images?.remove();
});

/** What a user of the cluster's does on a node, in the directory that all nodes have. */
const asUser = (node: string, words: string): Promise<string> =>
  on(node, `cd /shared && setpriv --reuid 2001 --regid 2001 --clear-groups ${words}`);

/** Until a node's agent has heard this of others. */
function waitForState(
  node: string,
  others: readonly string[],
  seconds: number,
  state: string,
): Promise<true> {
  let seen = "";
  return eventually(
    `${node} takes ${others.join(", ")} for ${state}`,
    seconds,
    async () => {
      seen = await on(node, "mon --once --json 2>&1 || true");
      if (!seen.startsWith("{")) return undefined;
      const { members } = JSON.parse(seen) as { members: { name: string; state?: string }[] };
      const inState = new Set(members.filter((each) => each.state === state).map(({ name }) => name));
      return others.every((name) => inState.has(name)) ? true : undefined;
    },
    async () => `${seen}\n${await on(node, "journalctl --no-pager -b -u provision-agent")}`,
  );
}

/** What to print when a node does not do what it should. */
const story = async (subject: string): Promise<string> => (await provision("why", subject)).stdout;

test("a machine with BIOS and one with UEFI are up", async (t) => {
  const answer = await status();
  assert.deepEqual(
    answer.nodes.map(({ name, firmware, state }) => ({ name, firmware, state })),
    nodes.map(({ name, firmware }) => ({ name, firmware, state: "up" })),
  );
  for (const { name, firmware, secondsToUp, phaseSeconds } of answer.nodes) {
    const phases = Object.entries(phaseSeconds).map(([phase, seconds]) => `${phase} ${seconds}`);
    t.diagnostic(`${name} (${firmware}, ${answer.accelerator}): ${phases.join(", ")}`);
    assert.ok(secondsToUp !== null && secondsToUp > 0, `${name}: ${secondsToUp} s`);
  }
});

test("an emulated node's kernel does not use CMPXCHG16B, which QEMU 7.2 gets wrong", async () => {
  const flags = (await on("n001", "grep -m1 ^flags /proc/cpuinfo")).split(/\s+/);
  assert.equal(flags.includes("cx16"), (await status()).accelerator === "kvm");
});

test("a lab that is up is not made twice", async () => {
  const second = await lab("up");
  assert.equal(second.exitCode, 1);
  assert.match(second.stderr, /already up[^]*provision lab down --name /);
});

test("a login has a UTF-8 locale", async () => {
  assert.equal(await on("n001", "cat /etc/default/locale; locale charmap"), "LANG=C.UTF-8\nUTF-8");
});

test("hostname, hosts, machine identity and host keys are a node's own", async () => {
  const { nodes: known } = await json<NodesResponse>("list-nodes");
  const seen = new Set<string>();
  const script = [
    "hostname",
    "cat /etc/machine-id",
    "ip -br -4 address show scope global | awk '{ print $3 }'",
    "cut -d ' ' -f 1,2 /etc/ssh/ssh_host_ed25519_key.pub",
    "ls /etc/ssh/*_key",
    // The boot token came in there; nobody may find it afterwards.
    "test -e /provision && echo there || echo gone",
    "getent hosts n001 n002",
  ];
  for (const { name, ip } of nodes) {
    const node = known.find((candidate) => candidate.name === name);
    const lines = (await on(name, script.join("; "))).split("\n");
    const key = node?.sshHostKey.split(" ").slice(0, 2).join(" ");
    assert.deepEqual(lines.slice(0, 6), [
      name,
      node?.machineId,
      `${ip}/24`,
      key,
      "/etc/ssh/ssh_host_ed25519_key",
      "gone",
    ]);
    for (const [index, other] of nodes.entries()) {
      assert.deepEqual((lines[6 + index] ?? "").split(/\s+/), [
        other.ip,
        `${other.name}.lab.lan`,
        other.name,
      ]);
    }
    for (const value of lines.slice(0, 4)) seen.add(value);
  }
  assert.equal(seen.size, 4 * nodes.length, "no two nodes have any of these in common");
});

test("/shared is one directory for all: what one node writes, the other reads", async () => {
  const options = await on("n001", "findmnt -nt nfs4 -o OPTIONS /shared");
  for (const option of ["rw", "nosuid", "nodev"])
    assert.ok(options.trim().split(",").includes(option), options);
  const sum = await on(
    "n001",
    "head -c 3000000 /dev/urandom >/shared/blob && sync /shared/blob && sha256sum </shared/blob",
  );
  assert.equal(await on("n002", "sha256sum </shared/blob && echo back >/shared/answer"), sum);
  assert.equal(await on("n001", "cat /shared/answer"), "back");
});

test("the agent is a service that runs, and nothing on the node has failed", async () => {
  const script =
    "systemctl is-active provision-agent; systemctl is-enabled provision-agent; systemctl --failed --plain --no-legend";
  for (const { name } of nodes) assert.equal(await on(name, script), "active\nenabled");
});

test("two nodes are one machine: each hears of the other, and runs a user's commands for it", async (t) => {
  const names = nodes.map(({ name }) => name);
  for (const node of names) await waitForState(node, names, 60, "alive");
  for (const [home, other] of [
    ["n001", "n002"],
    ["n002", "n001"],
  ] as const) {
    assert.equal(
      await asUser(home, `mexec -n ${other} sh -c 'hostname; id -u; pwd'`),
      `${other}\n2001\n/shared`,
    );
  }
  assert.equal(
    await asUser(
      "n001",
      "sh -c 'echo told | mexec -n n002 sh -c \"cat; echo beside >&2; exit 7\" 2>/tmp/beside; echo $?; cat /tmp/beside'",
    ),
    "told\n7\nbeside",
  );
  const all = await asUser("n001", "mexec --all hostname");
  for (const name of names) assert.match(all, new RegExp(`^-+\n${name}\n-+\n${name}$`, "m"));
  // With its own control group, which the job may not leave behind: systemd gave the agent's to it.
  assert.match(
    await asUser("n001", "mexec -n n002 cat /proc/self/cgroup"),
    /^0::\/system\.slice\/provision-agent\.service\/mexec\.\d+\/\d+$/,
  );
  // Files that it has read are no memory of a job's.
  const reads = "find /usr -xdev -type f -exec cat {} + 2>/dev/null | head -c 64M >/dev/null; mps --json";
  const [reader] = JSON.parse(await asUser("n001", `mexec -n n002 sh -c '${reads}'`)) as JobRecord[];
  const memoryBytes = reader?.memoryBytes ?? 0;
  assert.ok(memoryBytes > 0 && memoryBytes < 32 * 2 ** 20, `${memoryBytes} bytes`);
  assert.match(
    await on("n001", "cd /shared; mexec -n n002 true 2>&1; echo $?"),
    /n002 does not accept jobs from this user\n255$/,
  );
  const agent = "/proc/$(systemctl show -p MainPID --value provision-agent)";
  t.diagnostic(await on("n001", `grep ^Rss ${agent}/status; cut -d " " -f 14,15 ${agent}/stat`));
});

networkServiceTests(rack);
testClock(rack);
wire.declareTest();

test("a node whose clock jumps loses no job, and stays a member", async () => {
  const names = nodes.map(({ name }) => name);
  const job = asUser("n001", "sh -c 'mexec -n n002 sh -c \"sleep 5; echo done; exit 3\"; echo $?'");
  for (const jump of ["+1 day", "-400 days"]) {
    await sleep(1500);
    await on("n002", `date -s "${jump}"`);
  }
  assert.equal(await job, "done\n3");
  for (const node of names) await waitForState(node, names, 1, "alive");
  await on("n002", `date -s @${Math.round(Date.now() / 1000)}`);
  assert.equal(await asUser("n002", "mexec -n n001 hostname"), "n001");
});

longTest(
  "a node that is rebooted lets its guest finish, takes no other meanwhile, and works again when it is back",
  {},
  async (t) => {
    const bootId = "cat /proc/sys/kernel/random/boot_id";
    const former = await on("n001", bootId);
    const job = asUser(
      "n002",
      "mexec -n n001 sh -c 'touch begun; until [ -e /tmp/enough ]; do sleep 1; done; echo done'",
    );
    await eventually("the job runs", 60, async () => existsSync(join(paths.shared, "begun")) || undefined);
    const early = await provision("reboot", "n001", "--timeout", "12");
    assert.match(early.stderr, /^reboot not finished: n001 \(1 job left\)$/m);
    await assert.rejects(asUser("n002", "mexec -n n001 true"), /drain/);
    const rebooted = provision("reboot", "n001", "--timeout", "300");
    await on("n001", "touch /tmp/enough");
    assert.equal(await job, "done");
    t.diagnostic(expectSuccess(await rebooted, ["reboot"]).stderr);
    await waitForState("n002", ["n001"], 60, "alive");
    assert.notEqual(await asUser("n002", `mexec -n n001 ${bootId}`), former);
  },
);

// The later tests of logins, live updates and restarts of the head then run with the new secrets.
testRotation(rack);
testAccounts(rack);
testFiles(rack);
testMounts(rack);
testLocks(rack);
testRoots(rack);
testWatchdog(rack);

test("list-nodes shows processor, memory, ports and the last heartbeat", async () => {
  const askedAtMs = Date.now();
  const answer = await json<NodesResponse>("list-nodes");
  for (const { name, mac, firmware } of nodes) {
    const node = answer.nodes.find((candidate) => candidate.name === name);
    const hardware = node?.hardware;
    assert.ok(node !== undefined && hardware !== undefined, `${name} has told its hardware`);
    assert.equal(node.phase, "up");
    assert.ok(Math.abs(askedAtMs - (node.lastHeartbeatMs ?? 0)) < 10_000, "a heartbeat of the last 10 s");
    assert.equal(hardware.firmware, firmware);
    assert.equal(hardware.cpu.threads, 1);
    assert.ok(hardware.memoryBytes > 400 * 2 ** 20 && hardware.memoryBytes < 512 * 2 ** 20);
    assert.deepEqual(
      hardware.nics.map((nic) => ({ mac: nic.mac, driver: nic.driver, linkUp: nic.linkUp })),
      [{ mac, driver: "virtio_net", linkUp: true }],
    );
    assert.deepEqual(hardware.disks, []);
  }
  // Earlier tests have stopped the NFS server and the watchdog's feeder, so a node may be degraded until its agent's next check.
  const table = async (): Promise<string> => (await provision("list-nodes")).stdout;
  for (const { name } of nodes) {
    const row = new RegExp(`^${name} +up +.*MiB.*s ago$`, "m");
    await eventually(
      `the table shows ${name} as up`,
      120,
      async () => row.test(await table()) || undefined,
      table,
    );
  }
});

test("why says of a healthy node that it is up, with every step of its boot", async () => {
  for (const { name, firmware } of nodes) {
    const answer = await json<WhyResponse>("why", name);
    assert.equal(answer.phase, "up");
    assert.match(answer.summary, new RegExp(`^${name} is up: it booted .* ago in .*; last heartbeat`));
    // A BIOS machine's card has iPXE in its ROM and needs no other loader.
    const steps = answer.steps.filter(({ step }) => step !== "loader" || firmware === "uefi");
    for (const step of steps) assert.equal(step.state, "done", `${name}: ${step.step}`);
    // Earlier tests have stopped the NFS server and the watchdog's feeder, and the agent reports that until its next check.
    await waitForNoFindings(rack, name);
  }
});

// These tests leave incidents among the findings of `why`.
testLimits(rack);

longTest(
  "a machine that is nobody's waits, why says so, and it boots once it is added, over a head that is killed",
  {},
  async () => {
    const added = expectSuccess(await lab("add", "x1", "--unknown", "--firmware", "uefi"), ["lab add"]);
    const mac = /[0-9a-f:]{17}$/.exec(added.stdout.trim())?.[0] ?? "";
    const answer = await eventually(
      "the unknown machine waits in its loader",
      120,
      async () => {
        // Not found until the machine has sent its first packet.
        const said = await why(mac).catch(() => undefined);
        return /waiting in its boot loader/.test(said?.summary ?? "") ? said : undefined;
      },
      () => story(mac),
    );
    assert.match(answer.summary, new RegExp(`^${mac} is not in the inventory`));
    assert.match(answer.tryNext.join("\n"), /provision add-node \S+ --from-discovered/);
    expectSuccess(await provision("add-node", "n003", "--ip", "10.77.0.13", "--from-discovered", mac), [
      "add-node",
    ]);

    await waitForPhase("n003", 60, "kernel", "initrd", "overlay", "starting");
    expectSuccess(await lab("head", "kill"), ["head kill"]);
    assert.equal((await status()).head, "stopped");
    // Files that nobody has read yet, so that they are not in the node's memory.
    for (const { name } of nodes) {
      assert.match(
        (await lab("ssh", name, "--", "cat /usr/share/pci.ids | wc -c; ls /usr/lib/modules/*/kernel | wc -l"))
          .stdout,
        /^\d+\n\d+$/,
      );
    }
    expectSuccess(await lab("head", "start"), ["head start"]);
    await waitForPhase("n003", 240, "up");
    assert.equal(await on("n003", "hostname; cat /shared/answer"), "n003\nback");
    for (const { name } of nodes) assert.equal((await nodeOf(name)).phase, "up");
    // Nobody told n001 but the head, which has been another process meanwhile.
    await waitForState("n001", ["n003"], 60, "alive");
    assert.equal(await asUser("n001", "mexec -n n003 hostname"), "n003");
    await provision("power", "off", "n003");
  },
);

longTest(
  "a node added while the head runs is served a second later; why says that its kernel is missing",
  {},
  async () => {
    const mac = "52:54:00:77:00:04";
    expectSuccess(
      await provision("add-node", "n004", "--mac", mac, "--ip", "10.77.0.14", "--image", "no-kernel"),
      ["add-node"],
    );
    const addedAtMs = Date.now();
    expectSuccess(await lab("add", "m4", "--unknown"), ["lab add"]);
    const answer = await eventually(
      "why n004 tells of the kernel",
      90,
      async () => {
        const said = await why("n004");
        return said.findings.some((finding) => /kernel .*vmlinuz is missing/.test(finding)) &&
          said.steps.some(({ step, state }) => step === "script" && state === "done")
          ? said
          : undefined;
      },
      () => story("n004"),
    );
    assert.match(`${answer.summary} ${answer.findings.join(" ")}`, /kernel/);
    assert.match(answer.tryNext.join("\n"), /provision build-image no-kernel --force/);
    const { events } = await json<EventsResponse>("events", "n004");
    const offered = events.find(({ kind }) => kind === "offered");
    assert.ok(offered !== undefined && offered.atMs > addedAtMs);
    assert.equal(offered.kind === "offered" && offered.ip, "10.77.0.14");
  },
);

longTest(
  "why tells of an NFS export that is gone, and the node comes up by itself when it is back",
  {},
  async () => {
    images?.takeRootAway();
    expectSuccess(await provision("set-node", "n004", "--image", "no-root"), ["set-node"]);
    const answer = await eventually(
      "why n004 tells of the root",
      180,
      async () => {
        const said = await why("n004");
        const tried =
          said.phase === "failed" ||
          said.steps.some(({ step, state }) => step === "starting" && state === "done");
        return tried && said.findings.some((finding) => /root file system .* is missing/.test(finding))
          ? said
          : undefined;
      },
      () => story("n004"),
    );
    assert.notEqual(answer.phase, "up");
    images?.putRootBack();
    await waitForPhase("n004", 300, "up");
    await provision("power", "off", "n004");
  },
);

testHealth(rack);
heartbeatTests(rack);
testAdministration(rack);

test("a node whose power is cut is lost, and why says what that may be", async (t) => {
  // An earlier test may have rebooted n002, and its peers hear of that some seconds after the head does.
  await waitForState("n001", ["n002"], 60, "alive");
  const cutAtMs = Date.now();
  expectSuccess(await lab("power", "n002", "off"), ["power off"]);
  await waitForPhase("n002", 60, "lost");
  const { events } = await json<EventsResponse>("events", "n002");
  const lost = events.findLast(({ kind }) => kind === "lost");
  assert.ok(lost !== undefined);
  t.diagnostic(`lost ${((lost.atMs - cutAtMs) / 1000).toFixed(1)} s after the power was cut`);
  assert.match((await why("n002")).summary, /last heartbeat was .*powered off/);
  assert.equal((await status()).nodes.find(({ name }) => name === "n002")?.state, "off");
  await waitForState("n001", ["n002"], 60, "dead");
});

test("lab down leaves no process, namespace, interface, mount or file", async () => {
  expectSuccess(await lab("down"), ["lab down"]);
  assert.deepEqual(tracesOf(paths, machine, inode), []);
  const again = await lab("down");
  assert.equal(again.exitCode, 0);
  assert.match(again.stdout, /no lab to remove/);
});
