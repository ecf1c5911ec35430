import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { execa } from "execa";
import { claimOffset, madeOffset } from "../../../agent/node/storage/claim.ts";
import { diskFile } from "../../../server/features/test-beds/lab/paths.ts";
import type { EventResponse } from "../../../server/state/model/responses/events.ts";
import type { StatusResponse } from "../../../server/state/model/responses/head.ts";
import type { NodeResponse, NodesResponse } from "../../../server/state/model/responses/nodes.ts";
import {
  bootLab,
  checkout,
  command,
  eventually,
  expectSuccess,
  imageStore,
  machineBefore,
  namespaceInode,
  tracesOf,
} from "../../support/lab/boot-lab.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/**
 * n001 of the original cabinet, from its cluster file, with small disks and a fourth disk that holds a foreign file system.
 * It boots from each of its NICs in turn, beside n009, which has no disks. Each test continues from the state that the previous one left.
 */
const { name, lab, on, json, provision, status, paths, nodeOf, eventsOf, why } = bootLab();
const machine = machineBefore();
let inode: number | undefined;

const ports = ["lan0", "lan1", "zn0", "zn1", "zn2", "zn3"];
const labPort = (port: string): string =>
  `${port.startsWith("lan") ? "onboard" : "znyx"}/${Number(port.slice(-1)) + 1}`;

/** Files that add a user, name an owner who does not exist, and delay both storage setup and the mount of /shared. */
const files = {
  "/etc/sysusers.d/site.conf": { content: "u ada 1500 Ada /home/ada /bin/bash" },
  "/var/lib/ada/x": { content: "x", owner: "ada:ada" },
  "/var/lib/grace/x": { content: "x", owner: "grace" },
  "/etc/systemd/system/provision-storage.service.d/slow.conf": {
    content: "[Service]\nExecStartPre=sleep 20\n",
  },
  "/etc/systemd/system/shared.mount.d/slow.conf": {
    content: "[Unit]\nWants=slow.service\nAfter=slow.service\n",
  },
  "/etc/systemd/system/slow.service": {
    content:
      "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=sh -c 'until [ -e /run/provision/credential ]; do sleep 2; done; sleep 5'\n",
  },
};

/** What a lab has room and time for. */
function smallCabinet(): string {
  const text = readFileSync(join(checkout, "vagrant/cabinet.yaml"), "utf8");
  const small = text
    .replace(
      "size: 17GB-19GB, count: 3 }",
      "size: 134MB, count: 3 }\n        extra: { size: 67MB, count: 1 }",
    )
    .replace("size: 6GB", "size: 40MB")
    .replace("/data: {", "/extra: { on: { disk: extra }, type: ext4 }\n        /data: {");
  assert.equal(small.match(/134MB|40MB|67MB|\/extra/g)?.length, 4);
  return small.replace("      arrays:", `      files: ${JSON.stringify(files)}\n      arrays:`);
}

const file = (disk: number): string => diskFile(paths, "n001", `disk${disk}`);
const sha256 = (path: string): string => createHash("sha256").update(readFileSync(path)).digest("hex");
const description = `/run/${paths.namespace}.yaml`;
let foreign = "";

before(async () => {
  writeFileSync(description, smallCabinet());
  const words = ["--nodes", "n001,n009", "--image-store", imageStore, "--no-wait"];
  expectSuccess(await lab("up", description, ...words), ["lab up"]);
  inode = namespaceInode(paths);
  expectSuccess(await lab("power", "n001", "off"), ["power off"]);
  await execa("mkfs.ext4", ["-q", "-F", "-L", "precious", file(4)]);
  foreign = sha256(file(4));
  await restart("zn2");
}, timeLimit(120));

after(async () => {
  await lab("down");
  await execa("rm", ["-f", description]);
});

/** Ports of n001 whose cables are cut. */
const cut: string[] = [];

async function reconnect(): Promise<void> {
  for (const port of cut.splice(0))
    expectSuccess(await lab("reconnect", "n001", labPort(port)), ["reconnect"]);
}

/**
 * This is the last event before n001 was switched on. The boot number cannot mark that point, because the
 * head counts a boot that was cut off at its first offer and the next one as the same boot.
 */
let sequenceBefore = 0;
/** This is the port that n001 boots by. */
let bootPort = "";

/** Power is cut, if it is on, and comes back with another port first in the firmware's order. */
async function restart(port: string, settings: readonly string[] = []): Promise<void> {
  await provision("power", "off", "n001");
  // What a test that failed has left cut is not the next one's.
  await reconnect();
  sequenceBefore = (await events()).at(-1)?.sequence ?? 0;
  bootPort = port;
  expectSuccess(await lab("boot-port", "n001", labPort(port)), ["boot-port"]);
  if (settings.length > 0)
    expectSuccess(
      await provision("set-node", "n001", ...settings.flatMap((setting) => ["--setting", setting])),
      ["set-node"],
    );
  expectSuccess(await lab("power", "n001", "on"), ["power on"]);
}

const events = (): Promise<readonly EventResponse[]> => eventsOf("n001");

async function story(): Promise<string> {
  const said = [await provision("why", "n001"), await provision("show-node", "n001")];
  return [...said, await provision("events", "n001")].map(({ stdout }) => stdout).join("\n");
}

/** The events since n001 was last switched on, once it has come to a phase, by the port that it was to boot by. */
async function reached(kind: string, seconds: number): Promise<readonly EventResponse[]> {
  const boot = await eventually(
    `n001 comes to ${kind}`,
    seconds,
    async () => {
      const since = (await events()).filter((event) => event.sequence > sequenceBefore);
      return since.some((event) => event.kind === kind) ? since : undefined;
    },
    story,
  );
  const at = ports.indexOf(bootPort);
  assert.equal(boot.find((event) => event.kind === "script")?.mac, (await nodeOf("n001")).macs[at]);
  assert.equal(boot.find((event) => event.kind === kind)?.node, "n001");
  return boot;
}

/** A boot with storage setup takes about eight minutes if the node has a third of a slow core. */
const bootSeconds = 900;
const withBoot = timeLimit(bootSeconds + 800);

/** Up in the boot that was begun last, and what it says of its disks is of this boot. */
async function upWithDisks(): Promise<NodeResponse> {
  const sinceMs = (await reached("up", bootSeconds)).find(({ kind }) => kind === "up")?.atMs ?? 0;
  return eventually(
    "n001 has told of its disks",
    60,
    async () => {
      const node = await nodeOf("n001");
      return node.storage !== undefined && (node.lastHeartbeatMs ?? 0) > sinceMs ? node : undefined;
    },
    story,
  );
}

/** The storage setup that follows a change of disks takes up to three minutes on such a node, with the delay that `files` adds. */
const setupSeconds = 400;

const states = ({ storage }: NodeResponse): string[] =>
  (storage?.arrays ?? []).map(({ name: array, level, state }) => `${array} ${level} ${state}`);

const stateReached = (state: string, seconds: number): Promise<true> =>
  eventually(
    `the head shows ${state}`,
    seconds,
    async () => (states(await nodeOf("n001")).includes(state) ? true : undefined),
    story,
  );

const mounted = ({ storage }: NodeResponse): string[] =>
  (storage?.filesystems ?? []).flatMap((each) => (each.mounted ? [each.target] : [])).toSorted();

const changes = async (): Promise<string[]> =>
  (await events()).flatMap((event) => (event.kind === "storage" ? `${event.change} ${event.message}` : []));

/** A claim of ours, or its second half, as it lies on a disk. */
function sectorText(disk: number, offset: number): string {
  const descriptor = openSync(file(disk), "r");
  try {
    const sector = new Uint8Array(512);
    readSync(descriptor, sector, 0, sector.length, offset);
    return Buffer.from(sector).toString("latin1").replace(/\0+$/, "");
  } finally {
    closeSync(descriptor);
  }
}

test("while storage setup delays the boot, why says so", timeLimit(720), async () => {
  const answer = await eventually(
    "why names storage setup",
    700,
    async () => {
      const said = await why("n001");
      return /is booting: it is waiting for .*storage setup \(.+\)/.test(said.summary) ? said : undefined;
    },
    story,
  );
  assert.equal(answer.phase, "root");
});

test("power goes while the arrays are being made", timeLimit(300), async () => {
  await eventually(
    "a disk is claimed",
    250,
    () => Promise.resolve(/state making/.test(sectorText(1, claimOffset)) ? true : undefined),
    story,
  );
  await lab("power", "n001", "off");
  assert.deepEqual(
    [1, 2, 3].map((disk) => sectorText(disk, madeOffset)),
    ["", "", ""],
  );
  await restart("zn1");
});

/** What is asked of both: their ports by name, and the root on the bond. */
const networkScript = `
for each in ${ports.join(" ")}; do cat /sys/class/net/$each/bonding_slave/perm_hwaddr; done
cat /sys/class/net/bond0/address; cd /sys/class/net/bond0/bonding; cat mode arp_interval arp_ip_target primary
ip -br -4 address | awk '$1 != "lo" { print $1, $3 }'
ip -4 route get 10.77.0.1 | sed -n 's/.* dev \\([^ ]*\\) .*/\\1/p'
hostname; systemctl is-active provision-bond-guard-bond0`;

async function assertNetwork({ name: node, macs, ip }: NodeResponse): Promise<void> {
  const bond = ["active-backup 1", "500", "10.77.0.1", "lan0", `bond0 ${ip}/24`, "bond0", node, "active"];
  // The bond has the node's first MAC, whichever NIC booted.
  assert.deepEqual((await on(node, networkScript)).split("\n"), [...macs, macs[0], ...bond], node);
}

test("a node without disks comes up as the cluster file describes it", withBoot, async () => {
  const plain = await eventually(
    "n009 is up",
    bootSeconds,
    async () => {
      const node = await nodeOf("n009");
      return node.phase === "up" && node.bonds !== undefined ? node : undefined;
    },
    async () => (await provision("why", "n009")).stdout,
  );
  await assertNetwork(plain);
  assert.equal(plain.storage, undefined);
  expectSuccess(await provision("power", "off", "n009"), ["power off"]);
});

test("a node with disks comes up as the cluster file describes it", withBoot, async (t) => {
  const withDisks = await upWithDisks();
  for (const { name: node, secondsToUp } of (await status()).nodes) t.diagnostic(`${node}: ${secondsToUp} s`);
  await assertNetwork(withDisks);
  assert.match(
    await on("n001", "cat /proc/cmdline"),
    new RegExp(`BOOTIF=01-${withDisks.macs[3]?.replaceAll(":", "-")}`),
  );
  // All sixteen are in the inventory as the file has them.
  assert.match((await provision("plan", description)).stdout, /^no changes$/m);
  assert.equal((await json<NodesResponse>("list-nodes")).nodes.length, 16);
});

test("the node reports that it is up only when /shared is mounted", async () => {
  const journal = await on("n001", "journalctl -b -o cat -u shared.mount -u provision-agent");
  assert.match(journal, /agent started[^]*Mounting shared.mount[^]*notified the head that this node is up/);
});

/** Waits until the node reports problems with exactly these subjects. */
const problemsWith = (...subjects: string[]): Promise<true> =>
  eventually(
    `n001 reports problems with [${subjects.join(", ")}]`,
    120,
    async () => {
      const { problems = [] } = await nodeOf("n001");
      return problems.map(({ subject }) => subject).join() === subjects.join() || undefined;
    },
    story,
  );

test("sysusers.d creates users before owners are set; an owner that is missing is reported until it exists", async () => {
  assert.equal(await on("n001", "id -u ada; stat -c %U:%G /var/lib/ada/x"), "1500\nada:ada");
  await problemsWith("/var/lib/grace/x");
  const text = /file \/var\/lib\/grace\/x: cannot set the owner to grace: invalid user/;
  assert.match((await why("n001")).findings.join("\n"), text);
  assert.match((await provision("show-node", "n001")).stdout, text);
  await on("n001", "echo 'u grace 1501' | systemd-sysusers -");
  await problemsWith();
  assert.equal(await on("n001", "stat -c %U /var/lib/grace/x"), "grace");
});

test("a failed unit and missing mounts are reported until they are fixed", async () => {
  const source = await on("n001", "findmnt -no SOURCE /shared");
  await on(
    "n001",
    `echo '${source}/later /mnt nfs4 vers=4.1,bg 0 0' >>/etc/fstab; systemctl daemon-reload; systemctl start mnt.mount
    umount /scratch; systemd-run --wait --unit site sh -c 'exit 3'; true`,
  );
  await problemsWith("/mnt", "/scratch", "site.service");
  const findings = (await why("n001")).findings.join("\n");
  assert.match(findings, /^mount \/mnt: not mounted/m);
  assert.match(findings, /^unit site.service: failed: .*status=3/m);
  assert.match((await provision("list-nodes", "n001")).stdout, /^n001 +up, degraded/m);
  // The agent retries the NFS mount.
  mkdirSync(join(paths.shared, "later"));
  await on("n001", "systemctl reset-failed site; mount /dev/md/fast /scratch");
  await problemsWith();
});

test("the arrays are made, and a disk that is somebody else's is as it was", async () => {
  const node = await nodeOf("n001");
  assert.deepEqual(mounted(node), ["/data", "/scratch"], await story());
  for (const state of states(node)) assert.match(state, /^(?:fast 0 clean|safe 5 (?:building|clean))$/);
  assert.match(await on("n001", "cat /proc/mdstat"), /raid5[^]*raid0|raid0[^]*raid5/);
  const refused = node.storage?.refusals.map(({ subject, reason }) => `${subject}: ${reason}`).join("\n");
  assert.match(refused ?? "", /disk sd.*it contains ext4/);
  assert.match((await provision("why", "n001")).stdout, /it contains ext4/);
  assert.equal(sha256(file(4)), foreign);
  const made = await changes();
  assert.ok(
    made.some((line) => line.startsWith("created array safe was created: RAID 5 on 3 disks")),
    made.join("\n"),
  );
  assert.equal(await on("n001", "stat -c %a /scratch"), "1777");
});

test("the system took the bond over as it came up in the initrd, and the card's ports are behind one bridge", async () => {
  // systemd-networkd has begun twice, and only the first time has a link gone up.
  const journal = await on("n001", "journalctl -b -o cat -u systemd-networkd");
  const system = journal.slice(journal.indexOf("Stopped systemd-networkd"));
  assert.match(system, /bond0: Configuring with .*bond0\.network.*root\.conf/);
  assert.doesNotMatch(system, /Lost carrier|Link DOWN/);
  // All of them have their driver, those too that were hidden from iPXE, and lie in the order of their MACs.
  const functions = "cd /sys/bus/pci/drivers/tulip; for each in 0*; do";
  const found = await on(
    "n001",
    `${functions} cat $each/net/*/bonding_slave/perm_hwaddr; done; ${functions} readlink -f $each/..; done | sort -u`,
  );
  const { macs } = await nodeOf("n001");
  assert.deepEqual(found.split("\n").slice(0, 4), macs.slice(2));
  assert.match(
    found.split("\n").slice(4).join("\n"),
    /^\/sys\/devices\/pci0000:00\/0000:00:[0-9a-f.]+$/,
    "one bridge",
  );
});

test("its serial console has a shell", async () => {
  const watched = execa(command, ["lab", "console", "--name", name, "n001"], { reject: false });
  let seen = "";
  watched.stdout.on("data", (chunk: Buffer) => (seen += chunk.toString()));
  await eventually(
    "a prompt",
    60,
    () => {
      // Not before the shell is there: a console that asks for a password would swallow it.
      if (/automatic login|root@n001/.test(seen)) watched.stdin.write("echo $((6 * 7)) on $(uname -n)\r");
      return Promise.resolve(/^42 on n001\r?$/m.test(seen) ? true : undefined);
    },
    () => Promise.resolve(seen),
  );
  watched.stdin.write("\u001D");
  assert.equal((await watched).exitCode, 0);
});

/**
 * Copies from the image to /shared, each piece written through to the head's disk, not faster than a slow disk would, until it is told to stop, and
 * says what was copied and the longest wait for one piece.
 */
const copyScript = `
import { createHash } from "node:crypto";
import { closeSync, existsSync, fsyncSync, openSync, readSync, renameSync, writeFileSync, writeSync } from "node:fs";
const from = openSync(process.execPath), to = openSync("/shared/copy", "w");
const piece = Buffer.alloc(128 * 1024), digest = createHash("sha256");
const pause = new Int32Array(new SharedArrayBuffer(4));
let longestMs = 0, bytes = 0;
for (let count = 1; count % 16 !== 0 || !existsSync("/shared/enough"); count++) {
  const begunMs = performance.now();
  const read = readSync(from, piece);
  if (read === 0) break;
  writeSync(to, piece, 0, read);
  fsyncSync(to);
  digest.update(piece.subarray(0, read));
  bytes += read;
  longestMs = Math.max(longestMs, performance.now() - begunMs);
  Atomics.wait(pause, 0, 0, 50);
}
closeSync(to);
writeFileSync("/shared/copy.new", JSON.stringify({ sha256: digest.digest("hex"), bytes, longestMs }));
renameSync("/shared/copy.new", "/shared/copy.json");
`;

/**
 * Cuts the active port's cable and waits for the failover. Under emulation an answer to ARP may be late, and the bond
 * then has left the port before it is cut: the port that it has gone to is cut as well.
 */
async function cutActive(): Promise<{ event: EventResponse; seconds: number }> {
  for (;;) {
    const known = (await events()).at(-1)?.sequence ?? 0;
    const active = await eventually("the bond has an active port", 20, activePort);
    const cutAtMs = Date.now();
    expectSuccess(await lab("cut", "n001", labPort(active)), ["cut"]);
    cut.push(active);
    const outcome = await eventually(
      `the head shows the failover from ${active}`,
      20,
      async () => {
        const now = await activePort();
        const event = (await events()).find(
          (each) =>
            each.kind === "bond" &&
            each.change === "failover" &&
            each.sequence > known &&
            each.atMs >= cutAtMs,
        );
        if (event !== undefined) return event;
        return now !== undefined && !cut.includes(now) ? "left before" : undefined;
      },
      async () => `${(await provision("events", "n001")).stdout}\n${await bondAsNodeHasIt()}`,
    );
    if (outcome !== "left before") return { event: outcome, seconds: (outcome.atMs - cutAtMs) / 1000 };
  }
}

async function activePort(): Promise<string | undefined> {
  return (await nodeOf("n001")).bonds?.[0]?.active;
}

/** For whoever reads a failure; a node that is cut off cannot say. */
async function bondAsNodeHasIt(): Promise<string> {
  try {
    return await on(
      "n001",
      "cat /proc/net/bonding/bond0; journalctl -k -b -o short-monotonic -g bond0 | tail -40",
    );
  } catch (error) {
    return String(error);
  }
}

test("a copy goes on while the active link is cut, and then the next", timeLimit(300), async (t) => {
  await on(
    "n001",
    `cat >/run/copy.mjs <<'END'\n${copyScript}\nEND\nsystemd-run --unit copy node /run/copy.mjs`,
  );
  // What has come to the head's disk; the node has better to do than to answer.
  const copied = (): number => statSync(join(paths.shared, "copy"), { throwIfNoEntry: false })?.size ?? 0;
  const growing = (than: number): Promise<number> =>
    eventually("the copy goes on", 60, () => Promise.resolve(copied() > than ? copied() : undefined));
  await growing(0);
  for (const round of ["first", "second"]) {
    const { event, seconds } = await cutActive();
    t.diagnostic(
      `${round} cut, of ${cut.at(-1)}: ${event.text}, shown ${seconds.toFixed(1)} s after it, at ${copied()} bytes`,
    );
    await growing(copied());
  }
  assert.match((await provision("list-nodes")).stdout, /up, degraded/);
  assert.deepEqual((await json<StatusResponse>("status")).degraded, ["n001"]);
  // An emulated machine may find a link lost that is only late; those that are cut are among them.
  const shown =
    /^bonds .*no link on ([^;\n]*)/m.exec((await provision("show-node", "n001")).stdout)?.[1]?.split(", ") ??
    [];
  assert.deepEqual(
    cut.filter((port) => !shown.includes(port)),
    [],
  );
  // The driver of an on-board port is told that its cable is cut, that of the card is not.
  const carriers = await on("n001", "cat /sys/class/net/lan0/carrier /sys/class/net/zn0/carrier");
  assert.equal(carriers, "0\n1", `cut: ${cut.join(", ")}`);
  writeFileSync(join(paths.shared, "enough"), "");
  const said = join(paths.shared, "copy.json");
  await eventually("the copy ends", 100, () => Promise.resolve(existsSync(said) ? true : undefined));
  const { bytes, longestMs, ...told } = JSON.parse(readFileSync(said, "utf8")) as {
    sha256: string;
    bytes: number;
    longestMs: number;
  };
  t.diagnostic(`${bytes} bytes copied, longest stall ${(longestMs / 1000).toFixed(1)} s`);
  assert.equal(sha256(join(paths.shared, "copy")), told.sha256);
  await reconnect();
  await eventually(
    "the bond is whole again",
    60,
    async () => (await events()).findLast((event) => event.kind === "bond" && event.change === "recovered"),
    story,
  );
});

let sums = "";

test(
  "files survive a power cut; the disk that may be wiped now is, once, and is used; a port that is not there is told of",
  withBoot,
  async () => {
    sums = await on(
      "n001",
      "for each in scratch data; do dd if=/dev/urandom of=/$each/file bs=1M count=8 status=none; done; sync; sha256sum /scratch/file /data/file",
    );
    const extra = (await nodeOf("n001")).storage?.disks.find(({ bytes }) => bytes < 70e6);
    const ordered = await provision("wipe-disks", "n001", "--disk", extra?.serial ?? "", "--yes");
    assert.equal(ordered.exitCode, 0, ordered.stderr);
    assert.match(ordered.stdout, /ext4/);
    assert.deepEqual((await nodeOf("n001")).toBeWiped, [extra?.serial]);
    await restart("lan1", ['interfaces.zn4={"card":"znyx2","port":1}']);
    const node = await upWithDisks();
    assert.deepEqual(mounted(node), ["/data", "/extra", "/scratch"], await story());
    assert.equal(await on("n001", "sha256sum /scratch/file /data/file"), sums);
    assert.equal(node.toBeWiped, undefined);
    assert.equal((await changes()).filter((line) => line.startsWith("wipe-begun")).length, 1);
    assert.match((await provision("why", "n001")).stdout, /interface zn4: .* no matching NIC/);
    assert.match((await provision("show-node", "n001")).stdout, /missing interfaces +zn4/);
  },
);

test("a disk is pulled: the head reports it, and the data is still there", timeLimit(400), async () => {
  await stateReached("safe 5 clean", 120);
  expectSuccess(await lab("pull-disk", "n001", "disk2"), ["pull-disk"]);
  await on("n001", "echo more >/data/more; sync");
  await stateReached("safe 5 degraded", 120);
  assert.match((await provision("list-nodes")).stdout, /failed fast|degraded safe/);
  assert.match(JSON.stringify(await why("n001")), /array safe: .*serial LAB001D02G01 at /);
  assert.equal(
    await on("n001", "echo 3 >/proc/sys/vm/drop_caches; sha256sum /data/file"),
    sums.split("\n")[1],
  );
});

test("a new disk in its place is rebuilt, with a power cut in the middle", withBoot, async () => {
  await on("n001", "echo 300 | tee /proc/sys/dev/raid/speed_limit_min /proc/sys/dev/raid/speed_limit_max");
  expectSuccess(await lab("insert-disk", "n001", "disk2", "--blank"), ["insert-disk"]);
  await stateReached("safe 5 rebuilding", setupSeconds);
  await restart("zn3");
  await upWithDisks();
  await stateReached("safe 5 clean", 240);
  assert.equal(await on("n001", "sha256sum /data/file; cat /data/more"), `${sums.split("\n")[1]}\nmore`);
  const seen = await changes();
  assert.ok(
    seen.some((line) => line.startsWith("rebuilt array safe")),
    seen.join("\n"),
  );
  assert.equal(
    await on("n001", "cat $(grep -l raid5 /sys/block/md*/md/level | sed s/level/mismatch_cnt/)"),
    "0",
  );
});

test("a disk that was pulled comes back as it was, and is left alone, as it is out of date", async () => {
  expectSuccess(await lab("pull-disk", "n001", "disk3"), ["pull-disk"]);
  await stateReached("safe 5 degraded", 120);
  const before = sha256(file(3));
  expectSuccess(await lab("insert-disk", "n001", "disk3"), ["insert-disk"]);
  await eventually(
    "the head says why it is left alone",
    setupSeconds,
    async () => /serial LAB001D03G01.*out of date/.test(JSON.stringify(await why("n001"))) || undefined,
    story,
  );
  assert.equal(sha256(file(3)), before);
});

test("it begins to boot by the first port of its card", timeLimit(120), async () => {
  await restart("zn0");
  await reached("overlay", 90);
});

test(
  "a description that leads nowhere does not keep the node down: it comes up by the port that booted",
  timeLimit(400),
  async (t) => {
    await lab("power", "n001", "off");
    const argument = ["--kernel-argument", "provision.network_timeout=5"];
    expectSuccess(await provision("set-node", "n001", ...argument), ["set-node"]);
    // No switch of the lab carries this VLAN.
    await restart("lan0", [
      "bonds.bond0.addresses=none",
      'vlans.v9={"parent":"bond0","id":9,"addresses":["dhcp"]}',
    ]);
    const boot = await reached("root", 300);
    const word = boot.findLast((event) => event.kind === "starting" && /only the boot NIC/.test(event.text));
    t.diagnostic(word?.text ?? "");
    assert.match(word?.text ?? "", /not reachable over v9 .* network up on lan0/);
  },
);

test("lab down leaves nothing, disks neither", async () => {
  expectSuccess(await lab("down"), ["lab down"]);
  assert.deepEqual(tracesOf(paths, machine, inode), []);
});
