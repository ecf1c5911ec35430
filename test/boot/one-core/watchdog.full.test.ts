import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test, type TestContext } from "node:test";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { freezeKernel } from "../../support/lab/freeze-kernel.ts";
import { scaled, timeLimit } from "../../support/general/time-limit.ts";

const rack = bootLab();
const { lab, on, paths, provision, nodeOf, waitForPhase } = rack;
after(() => lab("down"));

const long = timeLimit(1800);
const run = async (...words: string[]) => expectSuccess(await provision(...words), words);
const device = (...files: string[]) => on("n001", `cd /sys/class/watchdog/watchdog0; cat ${files.join(" ")}`);
const consoleLog = () => readFileSync(join(paths.directory, "n001.console.log"), "latin1");
const pidOf = (name: "agent" | "mexecd") =>
  on(
    "n001",
    `read pid rest </run/provision/agent-pulse; ${name === "agent" ? "echo $pid" : "grep -l ^mexecd /proc/[0-9]*/cmdline | cut -d/ -f3"}`,
  );

/** Causes a mishap, and waits until the node is up after a start of its firmware. Returns what the console printed meanwhile. */
async function recovers(t: TestContext, mishap: () => Promise<unknown>): Promise<string> {
  const { length } = consoleLog();
  await mishap();
  const startMs = performance.now();
  const seconds = () => Math.round((performance.now() - startMs) / 1000);
  await eventually(
    "the firmware starts",
    300,
    async () => consoleLog().includes("SeaBIOS", length) || undefined,
  );
  const reset = seconds();
  await eventually(
    "the boot begins",
    120,
    async () => !["up", "lost"].includes((await nodeOf("n001")).phase) || undefined,
  );
  await waitForPhase("n001", 500, "up");
  t.diagnostic(`reset after ${reset} s, up after ${seconds()} s`);
  return consoleLog().slice(length);
}

const inBackground = (script: string) =>
  on("n001", `setsid sh -c 'sleep 1; ${script}' </dev/null >/dev/null 2>&1 &`);

test("a node is up", long, async () => {
  expectSuccess(await lab("up", "--nodes", "1", "--firmware", "bios", "--image-store", imageStore), [
    "lab up",
  ]);
});

for (const image of ["debian-13", "busybox"]) {
  test(
    `${image}: a fast reboot leaves the watchdog disarmed until the next system arms it`,
    long,
    async () => {
      await run("set-node", "n001", "--image", image);
      const { length } = consoleLog();
      await run("reboot", "n001", "--fast", "--timeout", `${scaled(800)}`);
      // A shutdown leaves softdog running as watchdog1, in case it hangs. That one ends with the kernel.
      assert.doesNotMatch(consoleLog().slice(length), /SeaBIOS|watchdog0: watchdog did not stop/);
      assert.match(await on("n001", "dmesg"), /provision-watchdog: armed \/dev\/watchdog0/);
      assert.equal(await device("state", "bootstatus"), "active\n0");
    },
  );

  test(`${image}: a stopped or killed agent or mexecd comes back without a reboot`, long, async () => {
    const boot = await on("n001", "cat /proc/sys/kernel/random/boot_id");
    for (const name of ["mexecd", "agent"] as const) {
      const pid = await eventually(`${name} runs`, 120, async () => (await pidOf(name)) || undefined);
      await on("n001", `kill -STOP ${pid}`);
      await eventually(`${name} is continued`, 120, async () =>
        /State:\s+[RSD]/.test(await on("n001", `cat /proc/${pid}/status`)) ? true : undefined,
      );
      await on("n001", `kill -KILL ${pid}`);
      await eventually(
        `${name} runs again`,
        120,
        async () => ![pid, ""].includes(await pidOf(name)) || undefined,
      );
    }
    await waitForPhase("n001", 120, "up");
    assert.equal(await on("n001", "cat /proc/sys/kernel/random/boot_id"), boot);
  });

  test(`${image}: the watchdog resets a frozen kernel`, long, async (t) => {
    assert.doesNotMatch(await recovers(t, () => freezeKernel(rack, "n001")), /Kernel panic/);
    assert.equal(await device("state", "bootstatus"), "active\n32");
  });
}

test("a panic reboots the node before the watchdog does", long, async (t) => {
  await run("set-node", "n001", "--setting", "recovery.watchdog=software");
  assert.match(
    await recovers(t, () => inBackground("echo c >/proc/sysrq-trigger")),
    /Rebooting in 10 seconds/,
  );
});

test("the daemon kills an agent whose event loop spins", long, async () => {
  // The agent keeps its pulse file open, so a new file of that name can describe another process.
  const spin =
    'cd /run/provision; rm agent-pulse; echo $$ $(cut -d" " -f22 /proc/$$/stat) 0 >agent-pulse; while :; do :; done';
  await inBackground(spin);
  await eventually(
    "the process is killed",
    600,
    async () => /killing the agent/.test(await on("n001", "dmesg | tail -20")) || undefined,
  );
});

test("softdog is fed until a reboot takes it over", long, async (t) => {
  assert.equal(await device("identity", "state"), "Software Watchdog\nactive");
  const printed = await recovers(t, () => on("n001", "/usr/lib/provision/mexec --watchdog release 5"));
  assert.match(printed, /softdog: Initiating/);
});
