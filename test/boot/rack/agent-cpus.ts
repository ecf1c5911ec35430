import assert from "node:assert/strict";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { printCpus } from "../../support/jobs/cpu-affinity.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";
import { longTest } from "../../support/general/long-test.ts";

/** Declares the test of the setting `agentCpus`. It boots n001 with two CPUs, and then with one again. */
export function testAgentCpus(rack: BootLab): void {
  const { lab, provision, on, waitForPhase } = rack;
  const jobs = labJobs(rack);
  const run = async (...words: string[]): Promise<string> =>
    expectSuccess(await provision(...words), words).stdout;
  const bootWith = async (cpus: string): Promise<void> => {
    expectSuccess(await lab("resize", "n001", "--cpus", cpus), ["lab resize"]);
    await run("power", "shutdown", "n001");
    await waitForPhase("n001", 120, "down");
    await run("power", "on", "n001");
    await waitForPhase("n001", 480, "up");
  };
  const waitFor = (what: string, read: () => Promise<string>, expected: string): Promise<true> =>
    eventually(what, 120, async () => (await read()) === expected || undefined, read);

  longTest("agentCpus confines Provision's daemons, and jobs and checks keep all CPUs", {}, async (t) => {
    t.after(async () => {
      await run("set-node", "n001", "--unset", "agentCpus", "--unset", "healthChecks.nproc");
      await bootWith("1");
      await run("health", "accept", "n001");
    });
    const check = "healthChecks.nproc.command=nproc >/run/check-cpus";
    await run("set-node", "n001", "--setting", "agentCpus=1", "--setting", check);
    await bootWith("2");

    const daemons = {
      agent: "systemctl show -P MainPID provision-agent",
      mexecd: "pgrep -f '^mexecd '",
      watchdog: "pgrep '^watchdog-(daemon|feeder)$'",
      logs: "cat /sys/fs/cgroup/system.slice/provision-logs.service/cgroup.procs",
    };
    for (const [name, pids] of Object.entries(daemons)) {
      const lists = `for pid in $(${pids}); do sed -n 's/^Cpus_allowed_list:.//p' /proc/$pid/task/*/status; done | sort -u`;
      await waitFor(`${name} is confined`, () => on("n001", lists), "1");
    }
    await waitFor("the check has seen both CPUs", () => on("n001", "cat /run/check-cpus || true"), "2");
    assert.equal(await on("n001", printCpus), "0-1");

    await jobs.prepare(["n001"]);
    for (const options of [[], ["--tty"], ["--migratable"]]) {
      const words = [...options, "-n", "n001", "sh", "-c", printCpus];
      await waitFor(
        `mexec ${options.join()} has both CPUs`,
        async () => (await jobs.run("mexec", words)).stdout.trim(),
        "0-1",
      );
    }
  });
}
