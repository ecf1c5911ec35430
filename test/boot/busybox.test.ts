import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/boot-lab.ts";
import { labBuild, writeProgram } from "../support/lab-build.ts";

/** The image without systemd: n001 has its root by NFS, n002 in its memory. Booted once, side by side. */
const cluster = bootLab(`busybox-${process.pid}`);
const { lab, on, provision, nodeOf, waitForPhase } = cluster;

before(
  async () => {
    expectSuccess(
      await lab(
        "up",
        "--nodes",
        "2",
        "--firmware",
        "bios",
        "--image",
        "busybox",
        "--image-store",
        imageStore,
        "--no-wait",
      ),
      ["lab up"],
    );
    expectSuccess(await lab("power", "n002", "off"), ["power off"]);
    expectSuccess(
      await provision("set-node", "n002", "--setting", "root=ram", "--kernel-argument", 'note="two words"'),
      ["set-node"],
    );
    expectSuccess(await lab("power", "n002", "on"), ["power on"]);
  },
  { timeout: 60_000 },
);

after(async () => void (await lab("down")));

test(
  "nodes whose system is busybox come up, by NFS and in memory, with their own files, SSH and /shared",
  { timeout: 300_000 },
  async (t) => {
    await waitForPhase("n001", 200, "up");
    await waitForPhase("n002", 100, "up");
    assert.match(await on("n002", "cat /proc/cmdline"), / note="two words" BOOTIF=/);
    for (const [node, root] of [
      ["n001", /^root=nfs4:\S+\/busybox\//],
      ["n002", /^root=ram:http:\S+\/busybox\//],
    ] as const) {
      assert.match(await on(node, "tr ' ' '\\n' </proc/cmdline | grep ^root="), root);
      // The key it was asked with and the key it shows are in its overlay; so is its name.
      assert.equal(
        await on(node, "hostname; readlink /sbin/init; grep -c ' /shared nfs4 ' /proc/mounts"),
        `${node}\n/bin/busybox\n1`,
      );
      assert.equal(
        await on(node, "test -e /run/systemd/system || ls -d /usr/lib/systemd 2>&1 | grep -c 'No such'"),
        "1",
      );
      assert.match(await on(node, "ip -4 addr show scope global | tail -1"), /valid_lft forever/);
      assert.equal(
        await on(node, "ps | grep -c '[u]dhcpc -f'; stat -c %a /run/provision/agent.pid"),
        "1\n644",
      );
    }
    assert.match(await on("n001", "cat /proc/$(cat /run/provision/agent.pid)/autogroup"), / nice -10$/);
    await on("n001", "echo of n001 >/shared/note");
    assert.equal(await on("n002", "cat /shared/note"), "of n001");
    t.diagnostic(await on("n002", "free -m | sed -n 2p; df -m /run/provision-image | tail -1"));
  },
);

test(
  "mpmake spreads a build over both nodes and produces the same program as make",
  { timeout: 300_000 },
  async () => {
    const build = labBuild(cluster);
    writeProgram(build.tree, 8, 10);
    await build.prepare();
    const expected = await build.expectedDigest();
    await eventually("n001 knows that n002 is alive", 60, async () => {
      const { members } = JSON.parse(await on("n001", `mon --once --json || echo '{"members":[]}'`)) as {
        members: { name: string; state?: string }[];
      };
      return members.find(({ name, state }) => name === "n002" && state === "alive");
    });
    await build.start("n001");
    assert.equal(await build.exitStatus(240), "0", build.log());
    assert.equal(build.digest(), expected);
    assert.deepEqual(build.compiledOn(), new Set(["n001", "n002"]));
  },
);

test(
  "a killed agent restarts, and nodes report a shutdown and reboot on request",
  { timeout: 300_000 },
  async () => {
    // The agent comes back when it ends by itself, and is not taken for a machine that stops.
    const agent = await on("n001", "cat /run/provision/agent.pid");
    await on("n001", `kill -9 ${agent}`);
    await eventually("another agent", 60, async () =>
      (await on("n001", "cat /run/provision/agent.pid")) === agent ? undefined : true,
    );
    assert.equal((await nodeOf("n001")).phase, "up");
    await on("n002", "(sleep 1; poweroff) >/dev/null 2>&1 &");
    await waitForPhase("n002", 60, "down");
    expectSuccess(await provision("reboot", "n001", "--no-wait"), ["reboot"]);
    await waitForPhase("n001", 120, "kernel", "initrd", "overlay", "starting", "root");
  },
);
