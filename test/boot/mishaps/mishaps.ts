import assert from "node:assert/strict";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type BootLab, eventually, expectSuccess } from "../../support/lab/boot-lab.ts";
import { freezeKernel } from "../../support/lab/freeze-kernel.ts";
import { greedy } from "../../support/lab/greedy-scripts.ts";
import { labJobs } from "../../support/lab/lab-jobs.ts";

export type Mishap = {
  name: string;
  /** Causes the mishap on a node that is in service. It gives no command that repairs anything. */
  cause: (node: string) => Promise<unknown>;
  /** What `why` must say of the node afterwards. A mishap of the head has no such text. */
  explanation?: RegExp;
  reboots?: true;
};

/** Gives every `provision` process that starts from now on a clock that the returned function sets back. */
export function useSettableClock(file: string): (byMs: number) => void {
  let offsetMs = 0;
  const setBack = (byMs: number): void => {
    writeFileSync(`${file}.new`, String((offsetMs -= byMs)));
    renameSync(`${file}.new`, file);
  };
  setBack(0);
  process.env["PROVISION_TEST_CLOCK_FILE"] = file;
  process.env["NODE_OPTIONS"] =
    `--import=${join(import.meta.dirname, "../../support/head/stepped-clock-driver.ts")}`;
  return setBack;
}

/** Returns one mishap of each kind. The lab must have the user bob. */
export function mishapsOf(rack: BootLab, setClockBack: (byMs: number) => void): Mishap[] {
  const { lab, paths } = rack;
  // A shared SSH connection would outlive the crash of its node, so each script gets a login of its own.
  const on = async (node: string, script: string): Promise<string> =>
    expectSuccess(await lab("ssh", node, "--", script), [node, script]).stdout;
  const jobs = labJobs(rack);
  const labDoes = async (verb: string, ...words: string[]) =>
    expectSuccess(await lab(verb, ...words), [verb]);
  const inBackground = (node: string, script: string) =>
    on(node, `setsid sh -c 'sleep 1; ${script}' </dev/null >/dev/null 2>&1 &`);
  const greedyJob = async (node: string, script: string, notice: string): Promise<void> => {
    const { stderr } = await jobs.run("mexec", ["-n", node, "sh", "-c", script]);
    assert.ok(stderr.includes(`mexec: ${node}: ${notice}`), stderr);
  };
  let cuts = 0;

  return [
    {
      name: "full /tmp and /var/tmp",
      cause: async (node) => {
        const { stderr } = await lab("ssh", node, "--user", "bob", "--", greedy.files("/tmp", "/var/tmp"));
        assert.equal(stderr.match(/No space left on device/g)?.length, 2, stderr);
      },
      explanation: /\/var\/tmp was full; removed .* that user bob had left/,
    },
    {
      name: "job that allocates without end",
      cause: (node) => greedyJob(node, greedy.memory, "out of memory"),
      explanation: /out of memory: the kernel killed process \d+ \(tail\)/,
    },
    {
      name: "process flood",
      cause: (node) => greedyJob(node, greedy.processes, "too many processes"),
      explanation: /process limit/,
    },
    {
      name: "kernel panic",
      cause: async (node) => {
        await inBackground(node, "echo c >/proc/sysrq-trigger");
        // These machines have no pstore, so the next mishap must not kill the head before it has the message.
        await eventually(
          `the head knows of the panic of ${node}`,
          120,
          async () => (await rack.nodeOf(node)).phase !== "up" || undefined,
        );
      },
      explanation: /kernel panic: sysrq triggered crash/,
      reboots: true,
    },
    {
      name: "frozen kernel",
      cause: (node) => freezeKernel({ on, paths }, node),
      explanation: /watchdog .* caused the last reset/,
      reboots: true,
    },
    {
      name: "power cut",
      cause: (node) => labDoes("power", node, "off"),
      explanation: /without reporting a shutdown/,
      reboots: true,
    },
    {
      name: "killed agent",
      cause: (node) => on(node, "read pid rest </run/provision/agent-pulse; kill -KILL $pid"),
      explanation: /the agent was killed/,
    },
    {
      name: "cable out for 45 s",
      cause: async (node) => {
        const file = `cut-${++cuts}`;
        const at = (suffix: string): string => join(paths.shared, `${file}${suffix}`);
        const write = (line: string): string => `echo ${line} | dd conv=fsync status=none >&3`;
        await inBackground(
          node,
          `cd /shared; exec 3>${file}; flock 3; ${write("before")}; touch ${file}.locked; sleep 20; ${write("during")}; ${write("after")}; touch ${file}.done`,
        );
        await eventually(`${node} has the lock`, 120, async () => existsSync(at(".locked")) || undefined);
        await labDoes("cut", node, "onboard/1");
        await sleep(45_000);
        await labDoes("reconnect", node, "onboard/1");
        await eventually(`${node} has written`, 240, async () => existsSync(at(".done")) || undefined);
        assert.equal(readFileSync(at(""), "utf8"), "before\nduring\nafter\n");
      },
      explanation: /the head received no heartbeat for .*continued without a reboot/,
    },
    {
      name: "killed head",
      cause: async () => {
        await labDoes("head", "kill");
        await sleep(10_000);
        // On a real head, systemd does this.
        await labDoes("head", "start");
      },
    },
    { name: "head's clock set back", cause: async () => setClockBack(3_600_000) },
  ];
}
