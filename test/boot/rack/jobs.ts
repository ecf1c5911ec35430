import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { JobRecord } from "../../../agent/cluster/jobs/job-record.ts";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { longTest } from "../../support/general/long-test.ts";
import { scaled } from "../../support/general/time-limit.ts";
import { asUserInShared, waitForState } from "./members.ts";

const names = ["n001", "n002"];

/** Registers the tests of jobs between n001 and n002. */
export function testJobs(rack: BootLab): void {
  const { on, provision, paths } = rack;
  const asUser = (node: string, words: string): Promise<string> => on(node, asUserInShared(words));

  test("two nodes are one machine: each hears of the other, and runs a user's commands for it", async (t) => {
    for (const node of names) await waitForState(rack, node, names, 60, "alive");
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
    // With its own control group, which the job may not leave behind: systemd has delegated that of the jobs' service.
    assert.match(
      await asUser("n001", "mexec -n n002 cat /proc/self/cgroup"),
      /^0::\/system\.slice\/provision-jobs\.service\/mexec\.\d+\/\d+$/,
    );
    // Files that it has read are no memory of a job's.
    const reads =
      "truncate -s 40M zeros; cat zeros >/dev/null; cut -d: -f3 /proc/self/cgroup | xargs -I% cat /sys/fs/cgroup%/memory.current; mps --json";
    const [charged, ...listed] = (await asUser("n001", `mexec -n n002 sh -c '${reads}'`)).split("\n");
    assert.ok(Number(charged) > 32 * 2 ** 20, `the kernel has charged ${charged} bytes`);
    const [reader] = JSON.parse(listed.join("\n")) as JobRecord[];
    const memoryBytes = reader?.memoryBytes ?? 0;
    assert.ok(memoryBytes > 0 && memoryBytes < 32 * 2 ** 20, `${memoryBytes} bytes`);
    assert.match(
      await on("n001", "cd /shared; mexec -n n002 true 2>&1; echo $?"),
      /n002 does not accept jobs from this user\n255$/,
    );
    const agent = "/proc/$(systemctl show -p MainPID --value provision-agent)";
    t.diagnostic(await on("n001", `grep ^Rss ${agent}/status; cut -d " " -f 14,15 ${agent}/stat`));
  });

  test("a job outlives signals to the processes that hold its control group", async () => {
    const id = await asUser("n001", "mexec --detach -n n002 sh -c 'until [ -e held ]; do sleep 0.2; done'");
    await on(
      "n002",
      "pkill -KILL -xf 'sleep infinity'; pkill -x job-daemon && pkill -x job-holder && pkill -KILL -x job-holder",
    );
    assert.equal(await on("n002", "sleep 1; systemctl is-active provision-jobs"), "active");
    await asUser("n001", `sh -c 'touch held; mps --wait ${id}'`);
  });

  test("a node whose clock jumps loses no job, and stays a member", async () => {
    const job = asUser("n001", "sh -c 'mexec -n n002 sh -c \"sleep 5; echo done; exit 3\"; echo $?'");
    for (const jump of ["+1 day", "-400 days"]) {
      await sleep(1500);
      await on("n002", `date -s "${jump}"`);
    }
    assert.equal(await job, "done\n3");
    for (const node of names) await waitForState(rack, node, names, 1, "alive");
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
      const rebooted = provision("reboot", "n001", "--timeout", `${scaled(300)}`);
      await on("n001", "touch /tmp/enough");
      assert.equal(await job, "done");
      t.diagnostic(expectSuccess(await rebooted, ["reboot"]).stderr);
      await waitForState(rack, "n002", ["n001"], 60, "alive");
      assert.notEqual(await asUser("n002", `mexec -n n001 ${bootId}`), former);
    },
  );
}
