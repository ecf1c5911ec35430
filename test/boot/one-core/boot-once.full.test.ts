import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { bootLab, eventually, expectSuccess, imageStore } from "../../support/lab/boot-lab.ts";
import { memtest } from "../../support/netboot/one-time-programs.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

const rack = bootLab();
const machine = ["--nodes", "1", "--firmware", "bios", "--memory", "768", "--image", "busybox"];
const long = timeLimit(1800);
before(
  async () => expectSuccess(await rack.lab("up", ...machine, "--image-store", imageStore), ["lab up"]),
  long,
);
after(() => rack.lab("down"));

const run = async (...words: string[]) => expectSuccess(await rack.provision(...words), words).stdout;
const withArguments = (...list: string[]) => list.flatMap((argument) => ["--kernel-argument", argument]);
const consoleLog = () => readFileSync(join(rack.paths.directory, "n001.console.log"), "latin1");
const printed = (text: string) =>
  eventually(
    `the console shows ${text}`,
    600,
    async () => consoleLog().includes(text) || undefined,
    async () => `${await run("events", "n001")}\n${consoleLog().slice(-3000)}`,
  );

test("a node boots memtest86+ once, and then its image again", long, async () => {
  const program = [
    "--kernel",
    await memtest(),
    ...withArguments("console=ttyS0,115200", "nopause", "nobench"),
  ];
  await run("boot-once", "n001", ...program, "--yes");
  const { stdout, stderr } = expectSuccess(await rack.provision("reboot", "n001", "--fast"), ["reboot"]);
  assert.match(stdout + stderr, /a one-time boot is pending/);
  await printed("Memtest86+");
  await printed("Address test");
  assert.match((await rack.why("n001")).summary, /^n001 started the one-time boot of memtest86\+x64\.efi/);

  await run("power", "cycle", "n001");
  await rack.waitForPhase("n001", 400, "up");
  const { oneTimeBoot, jobs } = await rack.nodeOf("n001");
  assert.equal(oneTimeBoot?.state, "ended");
  assert.equal(jobs.rebooting, undefined);
  assert.equal((await rack.eventsOf("n001")).filter(({ kind }) => kind === "once").length, 1);
});
