import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { greedy } from "../../support/lab/greedy-scripts.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";
import { longTest } from "../../support/general/long-test.ts";

/** Declares the tests of the limits for users. The lab must have n001 up, and it is in service again afterwards. */
export function testLimits(rack: BootLab): void {
  const { lab, provision, on, nodeOf, why, paths } = rack;
  const jobs = labJobs(rack);
  const asBob = (script: string) => lab("ssh", "n001", "--user", "bob", "--", script);
  // Without a size, placement expects what the earlier jobs took, and a job could wait until a full file system has been emptied.
  const mexec = (...words: string[]) => jobs.run("mexec", ["--memory", "1M", "-n", "n001", ...words]);
  const story = async (): Promise<string> => (await provision("why", "n001")).stdout;
  const waitFor = (what: string, holds: () => Promise<boolean>): Promise<true> =>
    eventually(what, 240, async () => (await holds()) || undefined, story);
  const waitForFinding = (pattern: RegExp): Promise<true> =>
    waitFor(`why matches ${pattern}`, async () => pattern.test((await why("n001")).findings.join("\n")));
  const services = (): Promise<string> =>
    on("n001", "systemctl show -p MainPID ssh systemd-networkd systemd-logind provision-agent");

  before(async () => expectSuccess(await lab("add-user", "bob"), ["lab add-user"]));
  after(async () => expectSuccess(await lab("remove-user", "bob"), ["lab remove-user"]));

  test("a job of cron is limited like a login", async () => {
    // The image has no cron, so a unit of that name calls the script as its PAM rule would.
    const job = "/usr/lib/provision/limits login; cat /proc/self/cgroup";
    assert.equal(
      await on("n001", `systemd-run --quiet --pipe --unit=cron --setenv=PAM_USER=bob sh -c '${job}'`),
      "0::/user.slice/provision-logins.service/user-bob",
    );
  });

  longTest(
    "a user fills /tmp and /var/tmp: the node gets updates, removes the files and runs the next job",
    {},
    async () => {
      const running = await services();
      // The process in the background keeps the files from being removed until the update has been checked.
      const filled = await asBob(
        `${greedy.files("/tmp", "/var/tmp")}; sleep 3600 >/dev/null 2>&1 & cat /proc/self/cgroup`,
      );
      assert.equal(filled.stderr.match(/No space left on device/g)?.length, 2, filled.stderr);
      assert.equal(filled.stdout, "0::/user.slice/provision-logins.service/user-bob");

      expectSuccess(await provision("set-node", "n001", "--setting", "files./etc/full.content=new"), [
        "set-node",
      ]);
      await waitFor("the update arrives", async () => (await on("n001", "cat /etc/full || true")) === "new");
      expectSuccess(await provision("set-node", "n001", "--unset", "files./etc/full"), ["set-node"]);
      await waitForFinding(/\/var\/tmp.*full/);

      await on("n001", "echo 1 >/sys/fs/cgroup/user.slice/provision-logins.service/user-bob/cgroup.kill");
      await waitForFinding(/ \/tmp was full; removed [\d.]+ MiB that user bob had left/);
      await waitForFinding(/\/var\/tmp was full; removed/);
      const next = ["sh", "-c", "head -c 8M /dev/zero >/var/tmp/next && rm /var/tmp/next"];
      await waitFor("a job runs", async () => (await mexec(...next)).exitCode === 0);
      assert.equal((await nodeOf("n001")).phase, "up");
      assert.equal(await services(), running);
    },
  );

  test("terminals, whose memory counts for no user, cannot use up the reserve", async () => {
    const most = Number(await on("n001", "cat /proc/sys/kernel/pty/max"));
    assert.ok(most > 500 && most < 1000, `${most} terminals`);
  });

  test("logins and jobs can lock as much memory as RDMA needs", async () => {
    assert.equal(await on("n001", "ulimit -l"), "unlimited");
    assert.equal((await asBob("ulimit -l")).stdout, "unlimited");
    await waitFor("a job runs", async () => (await mexec("true")).exitCode === 0);
    assert.equal((await mexec("sh", "-c", "ulimit -l")).stdout, "unlimited");
  });

  test("a job that allocates without end is killed alone, and says where and why", async () => {
    await waitFor("a job runs", async () => (await mexec("true")).exitCode === 0);
    const running = await services();
    const killed = await mexec("sh", "-c", greedy.memory);
    assert.equal(killed.signal, "SIGKILL");
    assert.match(killed.stderr, /^mexec: n001: out of memory: .* may use \d+ MiB$/);
    // On a slow host, the node can miss its heartbeats while the kernel frees memory.
    await waitFor("the next job has no such notice", async () => {
      const { exitCode, stderr } = await mexec("true");
      assert.doesNotMatch(stderr, /out of memory/);
      return exitCode === 0 && stderr === "";
    });
    await waitForFinding(/out of memory: .*tail/);
    assert.equal(await services(), running);
  });

  longTest("a local job, a detached job and a flood of processes are explained too", {}, async () => {
    const local = await asBob(`cd /tmp && mexec sh -c '${greedy.memory}'`);
    assert.match(local.stderr, /^mexec: n001: out of memory/m);
    expectSuccess(await asBob(`mexec -n n002 --detach --output greedy.out sh -c '${greedy.memory}'`), [
      "mexec --detach",
    ]);
    await waitFor("the output file has the notice", async () =>
      (await on("n001", `cat /home/bob/greedy.out || true`)).includes("on n002: out of memory"),
    );
    assert.match(readFileSync(`${paths.home}/bob/greedy.out`, "utf8"), /MiB\n$/);
    assert.match((await mexec("sh", "-c", greedy.processes)).stderr, /^mexec: n001: too many processes/m);
  });

  longTest(
    "the services survive a job that takes the memory which full file systems have left",
    {},
    async () => {
      const running = await services();
      await asBob(
        `${greedy.files("/dev/shm")}; for each in /tmp /var/tmp; do head -c 20M /dev/zero >$each/large; done`,
      );
      assert.match((await mexec("sh", "-c", greedy.memory)).stderr, /^mexec: n001: out of memory/);
      assert.equal(await services(), running);
      await on("n001", "rm -f /dev/shm/large* /tmp/large /var/tmp/large");
    },
  );
}
