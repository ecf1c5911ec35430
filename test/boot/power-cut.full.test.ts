import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const rack = bootLab();
const { lab, provision, paths, eventsOf, waitForPhase } = rack;
after(() => lab("down"));

const nodes = ["n001", "n002", "n003", "n004", "n005"];
const limit = timeLimit(7200);

const inLab = async (verb: string, ...words: string[]) =>
  expectSuccess(await lab(verb, ...words), [verb, ...words]);

async function setTimes(bootSeconds: number): Promise<void> {
  const settings = [
    "--setting",
    "recovery.silentSeconds=60",
    "--setting",
    `recovery.bootSeconds=${bootSeconds}`,
  ];
  expectSuccess(await provision("set-node", "all", ...settings), settings);
}

async function allUp(): Promise<void> {
  for (const node of nodes) await waitForPhase(node, 1500, "up");
}

/** Returns the arguments of the command that `status` prints, once it names all nodes. */
function printedCommand(): Promise<string[]> {
  const status = async (): Promise<string> => (await provision("status")).stdout;
  const read = async (): Promise<string[] | undefined> =>
    /run: provision (power cycle 'n\[001-005]'.*)$/m
      .exec(await status())?.[1]
      ?.replaceAll("'", "")
      .split(" ");
  return eventually("status prints the command", 300, read, status);
}

/** Cuts the power of the rack, and starts the head when the firmware of every node has given up. */
async function cutPower(): Promise<void> {
  const shells = (node: string): number =>
    readFileSync(join(paths.directory, `${node}.console.log`), "latin1").split("UEFI Interactive Shell")
      .length;
  await inLab("head", "kill");
  for (const node of nodes) await inLab("power", node, "off");
  const before = nodes.map(shells);
  for (const node of nodes) await inLab("power", node, "on");
  const hasGivenUp = async () => nodes.every((node, at) => shells(node) > (before[at] ?? 0)) || undefined;
  await eventually("the firmware gives up", 1200, hasGivenUp);
  await inLab("head", "start");
  for (const node of nodes) await waitForPhase(node, 120, "lost");
}

async function attempts(): Promise<number> {
  const events = (await Promise.all(nodes.map(eventsOf))).flat();
  return events.filter((event) => event.kind === "recovery" && event.change === "attempt").length;
}

test("five UEFI nodes are up", limit, async () => {
  const size = ["--nodes", String(nodes.length), "--memory", "384", "--firmware", "uefi"];
  await inLab("up", ...size, "--image", "busybox", "--image-store", imageStore);
});

test("an outage of the head and the switch resets no node", limit, async () => {
  await setTimes(60);
  await inLab("head", "kill");
  for (const node of nodes) await inLab("cut", node, "onboard/1");
  await inLab("head", "start");
  await printedCommand();
  await sleep(120_000);
  assert.equal(await attempts(), 0);
  for (const node of nodes) await inLab("reconnect", node, "onboard/1");
  await allUp();
});

test("after a power cut, the nodes return by themselves", limit, async () => {
  await setTimes(240);
  await cutPower();
  await allUp();
  assert.ok((await attempts()) >= nodes.length);
});

test("after a power cut, the command that status prints starts the nodes", limit, async () => {
  await setTimes(3600);
  await cutPower();
  const [command, before] = [await printedCommand(), await attempts()];
  expectSuccess(await provision(...command), command);
  await allUp();
  assert.equal(await attempts(), before);
});
