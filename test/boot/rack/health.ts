import assert from "node:assert/strict";
import { test } from "node:test";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";
import { longTest } from "../../support/general/long-test.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/** Declares the tests of GPUs and health checks. The lab must have n001 and n002 up, and they are in service again afterwards. */
export function testHealth(rack: BootLab): void {
  const { lab, provision, on, nodeOf, why } = rack;
  const jobs = labJobs(rack);
  const story = async (): Promise<string> => (await provision("why", "n001")).stdout;
  const waitFor = (what: string, holds: () => Promise<boolean>): Promise<true> =>
    eventually(what, 180, async () => (await holds()) || undefined, story);
  const mexec = () => jobs.run("mexec", ["-n", "n001", "true"]);
  const isDrained = async (): Promise<boolean> => /drained/.test((await mexec()).stderr);
  const takesJobs = async (): Promise<boolean> => (await mexec()).exitCode === 0;

  test("a node that loses its stand-in GPUs takes no jobs until the change is accepted", async () => {
    assert.equal((await nodeOf("n001")).jobs.unhealthy, undefined, await story());
    expectSuccess(await lab("gpus", "n001", "2"), ["lab gpus"]);
    await waitFor(
      "the head has both GPUs",
      async () => (await nodeOf("n001")).hardware?.gpus?.[1]?.deviceFile === "/dev/nvidia1",
    );
    expectSuccess(await lab("gpus", "n001", "0"), ["lab gpus"]);
    await waitFor("n001 has no GPU", async () => (await nodeOf("n001")).hardware?.gpus === undefined);
    await waitFor("mexec refuses n001", isDrained);
    assert.match((await why("n001")).findings.join("\n"), /^hardware gpus: 0 instead of 2/m);
    expectSuccess(await provision("health", "accept", "n001"), ["health", "accept"]);
    await waitFor("n001 takes jobs", takesJobs);
  });

  longTest(
    "a site check runs without the agent's privileges, and it and a full disk drain the node",
    timeLimit(1800),
    async () => {
      const command = "test -e /run/fixed || { echo $(nice) $(cat /proc/self/oom_score_adj); false; }";
      const setting = `healthChecks.site=${JSON.stringify({ command, intervalSeconds: 5 })}`;
      expectSuccess(await provision("set-node", "n001", "--setting", setting), ["set-node"]);
      await on("n001", "mount -t tmpfs -o size=1m none /var/tmp; head -c 1M /dev/zero >/var/tmp/full");
      await waitFor("both checks fail", async () => (await nodeOf("n001")).jobs.unhealthy?.length === 2);
      assert.deepEqual(
        (await nodeOf("n001")).jobs.unhealthy?.map(({ message }) => message),
        ["/var/tmp is full: the use of its space has reached 95%", "0 0 (exit status 1)"],
      );
      await waitFor("mexec refuses n001", isDrained);
      await on("n001", "touch /run/fixed; umount /var/tmp");
      await waitFor("n001 takes jobs", takesJobs);
      expectSuccess(await provision("set-node", "n001", "--unset", "healthChecks.site"), ["set-node"]);
    },
  );
}
