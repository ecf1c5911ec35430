import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { NodesAnswer } from "../../server/model/answers.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/boot-lab.ts";

/** The image without systemd: n001 has its root by NFS, n002 in its memory. Booted once, side by side. */
const { lab, on, json, provision } = bootLab(`busybox-${process.pid}`);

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
    // Before its loader asks: firmware takes seconds.
    expectSuccess(await provision("set-node", "n002", "--setting", "root=ram"), ["set-node"]);
  },
  { timeout: 60_000 },
);

after(async () => void (await lab("down")));

const phaseOf = async (node: string): Promise<string | undefined> =>
  (await json<NodesAnswer>("list-nodes", node)).nodes[0]?.phase;

async function reaches(node: string, phase: string, seconds: number): Promise<void> {
  await eventually(
    `${node} is ${phase}`,
    seconds,
    async () => ((await phaseOf(node)) === phase ? true : undefined),
    async () => (await provision("why", node)).stdout,
  );
}

test(
  "nodes whose system is busybox come up, by NFS and in memory, with their own files, SSH and /shared, say when they stop, and reboot when told",
  { timeout: 300_000 },
  async (t) => {
    await reaches("n001", "up", 200);
    await reaches("n002", "up", 100);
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

    // The agent comes back when it ends by itself, and is not taken for a machine that stops.
    const agent = await on("n001", "cat /run/provision/agent.pid");
    await on("n001", `kill -9 ${agent}`);
    await eventually("another agent", 60, async () =>
      (await on("n001", "cat /run/provision/agent.pid")) === agent ? undefined : true,
    );
    assert.equal(await phaseOf("n001"), "up");
    await on("n002", "(sleep 1; poweroff) >/dev/null 2>&1 &");
    await reaches("n002", "down", 60);
    expectSuccess(await provision("reboot", "n001", "--no-wait"), ["reboot"]);
    await eventually(
      "n001 boots anew",
      120,
      async () =>
        ["kernel", "initrd", "overlay", "starting", "root"].includes((await phaseOf("n001")) ?? "") ||
        undefined,
    );
  },
);
