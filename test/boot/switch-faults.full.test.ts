import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { bootLab, checkout, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** Three diskless nodes of the example cabinet run `busybox`, which has the kernel, the initrd and the NFS root of `debian-13`. */
const { lab, on, paths, nodeOf, provision, status, waitForPhase } = bootLab();
const nodes = ["n009", "n010", "n011"];
const clusterFile = `/run/${paths.namespace}.yaml`;
const onSwitch1 = "lan0 zn0 zn2";

const act = async (verb: string, ...words: string[]) =>
  expectSuccess(await lab(verb, ...words), [verb, ...words]);
const onAll = (script: string) => Promise.all(nodes.map((node) => on(node, script)));

before(async () => {
  const cabinet = readFileSync(join(checkout, "vagrant/cabinet.yaml"), "utf8");
  writeFileSync(clusterFile, cabinet.replace("image: debian-13", "image: busybox"));
  await act("up", clusterFile, "--nodes", nodes.join(), "--image-store", imageStore, "--no-wait");
}, timeLimit(120));

after(async () => {
  await lab("down");
  rmSync(clusterFile, { force: true });
});

/** Waits until the head shows exactly these members as down on every node. */
async function expectDown(expected: string): Promise<void> {
  for (const node of nodes) {
    await eventually(
      `${node} has lost [${expected}]`,
      60,
      async () => {
        const { phase, bonds } = await nodeOf(node);
        const down = bonds?.[0]?.ports.flatMap(({ name, up }) => (up ? [] : name));
        return (phase === "up" && down?.toSorted().join(" ") === expected) || undefined;
      },
      async () => (await provision("events", node)).stdout,
    );
  }
}

let loopCount = 0;

/** Repeats a command on every node during a fault. Returns the longest time between two successes on each, in seconds. */
async function pausesOf(command: string, fault: () => Promise<unknown>): Promise<number[]> {
  // The previous loop may still be in its last command, so each loop has its own files.
  const [going, log] = [`going${++loopCount}`, `times${loopCount}`];
  const loop = `while [ -e ${going} ]; do ${command} && read -r now _ </proc/uptime && echo $now >>${log}; ./sleep 0.1; done`;
  await onAll(`cd /run/tools; : >${going}; ./setsid ./sh -c '${loop}' </dev/null >/dev/null 2>&1 &
    until [ -s ${log} ]; do sleep 0.2; done`);
  await fault();
  const outputs = await onAll(`cd /run/tools; rm ${going}; cat ${log} /proc/uptime`);
  return outputs.map((output) => {
    const times = output.split("\n").map((line) => Number.parseFloat(line));
    return Math.max(...times.slice(1).map((time, at) => time - times[at]));
  });
}

/** The limit only shows that the work went on during the fault. The diagnostic has the measurement. */
function expectProgress(t: TestContext, pauses: number[]): void {
  t.diagnostic(`longest pauses: ${pauses.map((seconds) => `${seconds.toFixed(2)} s`).join(", ")}`);
  assert.ok(Math.max(...pauses) < 20);
}

/** This reads the root's device past all caches. squashfs would serve a file from its own cache, even after drop_caches. */
const readRoot = "./dd if=/dev/loop0 iflag=direct of=/dev/null bs=16k count=1";
const pingAll = [19, 20, 21].map((host) => `./ping -c 1 -W 1 10.77.0.${host}`).join(" && ");

test(
  "nodes boot over their bond although the switch of its primary has no uplink",
  timeLimit(1200),
  async () => {
    await act("switch", "cut", "1");
    for (const node of nodes) {
      await act("power", node, "off");
      await act("boot-port", node, "lan1");
      await act("power", node, "on");
    }
    for (const node of nodes) await waitForPhase(node, 900, "up");
    // The loops run from RAM, because the root is unreachable without the head.
    await onAll(
      "mkdir /run/tools; cd /run/tools; cp /bin/busybox .; for name in sh sleep setsid dd ping; do ln -s busybox $name; done",
    );
    await expectDown(onSwitch1);
    assert.deepEqual((await status()).networkFaults, ["uplink-1-cut"]);
    await act("switch", "reconnect", "1");
    await expectDown("");
  },
);

for (const [what, fault, repair] of [
  ["its uplink", "cut", "reconnect"],
  ["power", "off", "on"],
]) {
  test(
    `nodes keep reading their root, and stay in service, when the active switch loses ${what}`,
    timeLimit(300),
    async (t) => {
      await onAll("echo lan0 >/sys/class/net/bond0/bonding/active_slave");
      const pauses = await pausesOf(readRoot, async () => {
        await act("switch", fault, "1");
        await sleep(25_000);
        await expectDown(onSwitch1);
        assert.equal(await on("n009", "cat /sys/class/net/lan0/carrier"), fault === "off" ? "0" : "1");
        const { degraded, unhealthy } = JSON.parse((await provision("status", "--json")).stdout);
        assert.deepEqual({ degraded, unhealthy }, { degraded: nodes, unhealthy: undefined });
        await act("switch", repair, "1");
        await expectDown("");
      });
      expectProgress(t, pauses);
    },
  );
}

test("nodes ping one another while the head's link is down for a minute", timeLimit(300), async (t) => {
  const pauses = await pausesOf(pingAll, async () => {
    await act("head-link", "cut");
    await sleep(60_000);
    for (const node of nodes) await waitForPhase(node, 30, "lost");
    await act("head-link", "reconnect");
    await expectDown("");
  });
  expectProgress(t, pauses);
});

test("nodes find a head that returns behind the other switch", timeLimit(300), async () => {
  const pauses = await pausesOf(readRoot, async () => {
    await act("head-link", "cut");
    await act("switch", "cut", "1");
    await sleep(5000);
    await act("head-link", "reconnect");
    await expectDown(onSwitch1);
  });
  assert.ok(Math.min(...pauses) > 4, "the reads of these tests must depend on the head");
  await act("switch", "reconnect", "1");
  await expectDown("");
});

test("a member that has left the bond is reported", timeLimit(120), async () => {
  await onAll("echo -zn3 >/sys/class/net/bond0/bonding/slaves");
  await expectDown("zn3");
  assert.match((await provision("why", "n009")).stdout, /bond bond0: zn3 not in the bond/);
});
