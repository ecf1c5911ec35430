import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { stopHead } from "../../support/lab/lab-root.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const rack = bootLab();
const { lab, on, paths, waitForPhase } = rack;
after(() => lab("down"));

const services =
  "systemd-journald systemd-networkd systemd-logind systemd-udevd provision-agent provision-watchdog";
const identity = `cat /proc/sys/kernel/random/boot_id; systemctl show -P MainPID ${services}`;
const checksum = "cat usr/lib/modules/*/kernel/fs/xfs/* | md5sum";

test("a node is up, with its watchdog armed", timeLimit(1800), async () => {
  const options = ["--nodes", "1", "--firmware", "bios", "--root-jobs", "--image-store", imageStore];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  assert.equal(await on("n001", "cd /sys/class/watchdog/watchdog0; cat state timeout"), "active\n60");
});

test(
  "ten minutes without the head restart nothing, and a job reads on afterwards",
  timeLimit(3000),
  async () => {
    const before = await on("n001", identity);
    // Once the head is gone, the job evicts all cached files, including the code of running programs. These then block at their next step.
    const evict = "echo 3 >/proc/sys/vm/drop_caches; echo 1G 2>&- >/sys/fs/cgroup/memory.reclaim";
    const job = `read line </run/go; sleep 1; read line </run/go; sleep 15; ${evict}; cd /; ${checksum} >/run/sum; cut -d. -f1 /proc/uptime >/run/ended`;
    await on(
      "n001",
      `mkfifo /run/go; setsid mexec -n n001 -- sh -c '${job}' </dev/null >/run/job.log 2>&1 &`,
    );
    await on("n001", "echo >/run/go");
    await stopHead(rack);
    const startedSeconds = Number(
      await on("n001", "IFS=. read seconds rest </proc/uptime; echo $seconds; echo >/run/go"),
    );
    await sleep(600_000);
    expectSuccess(await lab("head", "start"), ["head start"]);
    await waitForPhase("n001", 300, "up");

    const ended = await eventually(
      "the job ends",
      300,
      async () => (await on("n001", "cat /run/ended || true")) || undefined,
    );
    assert.ok(Number(ended) - startedSeconds >= 590, "the job waited for the head");
    const { stdout: expected } = await execa("sh", ["-c", checksum], {
      cwd: join(imageStore, "debian-13/current/rootfs"),
    });
    assert.equal(await on("n001", "cat /run/sum /run/job.log"), expected);
    assert.equal(await on("n001", identity), before);
    assert.equal(await on("n001", "systemctl --failed --no-legend"), "");
    assert.doesNotMatch(readFileSync(join(paths.directory, "n001.console.log"), "latin1"), /Kernel panic/);
  },
);
