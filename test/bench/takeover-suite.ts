import { readFileSync, writeFileSync } from "node:fs";
import { orUndefined } from "../../server/base/lib/errors.ts";
import { processesIn } from "../../server/state/host/namespace.ts";
import { defaultTakeoverMs, memberFiles } from "../../server/standby/membership.ts";
import { labMembers, memberPaths } from "../../server/testbed/lab/paths.ts";
import type * as labSupport from "../support/boot-lab.ts";
import { type BootLab, eventually, expectSuccess, imageStore } from "../support/boot-lab.ts";
import { cachedCompilerEnv } from "../support/cached-compiler.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { pairVersions } from "./pair-versions.ts";
import { goal, type Row } from "./report.ts";
import { pause } from "./workplace.ts";

const node = "n001";
const cases = {
  crash: "a node's longest read in a crash of the active head",
  handover: "a node's longest read in a handover",
};
const goalSeconds = 6;

/** Each turn prints the node's uptime after a read that the page cache cannot serve. */
const readLoop = `while :; do echo 1 > /proc/sys/vm/drop_caches
  cat /usr/lib/*-linux-gnu/libgmp.so.10 > /dev/null || echo failed; read now _ < /proc/uptime; echo $now; sleep 0.1; done`;

/** Measures for how long a lab node's NFS root stands still when the other head takes over. Both versions boot the same image. */
export async function takeoverSuite({ workplace, quick, rounds = quick ? 1 : 3 }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  // Each head compiles mexec.
  Object.assign(process.env, cachedCompilerEnv);
  for (const { name, support } of await pairVersions(workplace)) {
    const cluster = (await support<typeof labSupport>("boot-lab.ts")).bootLab(`bench-${process.pid}`);
    const lab = async (...words: [string, ...string[]]): Promise<unknown> =>
      expectSuccess(await cluster.lab(...words), words);
    try {
      workplace.say(`takeover, ${name}: booting a lab`);
      await lab(
        "up",
        ..."--heads 2 --nodes 1 --firmware bios --image busybox --no-wait".split(" "),
        "--image-store",
        imageStore,
      );
      await lab("power", node, "off");
      await useDefaultTakeoverTime(cluster, lab);
      await lab("power", node, "on");
      await raisePriority(cluster.paths);
      await cluster.waitForPhase(node, 600, "up");
      await cluster.on(node, `setsid sh -c '${readLoop}' > /tmp/reads 2>&1 < /dev/null &`);
      for (let round = 1; round <= rounds; round++) {
        const crash = await longestRead(cluster, () => lab("head", "crash"));
        await lab("head", "start");
        const handover = await longestRead(cluster, async () =>
          expectSuccess(await cluster.provision("head", "handover"), ["handover"]),
        );
        workplace.say(
          `takeover, ${name}, round ${round} of ${rounds}: ${crash.toFixed(2)} s and ${handover.toFixed(2)} s`,
        );
        measurements.add(cases.crash, name, "s", crash);
        measurements.add(cases.handover, name, "s", handover);
      }
    } catch (error) {
      measurements.fail(name, error);
    } finally {
      await cluster.lab("down");
    }
  }
  for (let round = 1; round <= rounds; round++) measurements.add(cases.crash, goal, "s", goalSeconds);
  return measurements.rows("takeover");
}

/** Under emulation, a lab's standby waits longer than that of a real cluster. */
async function useDefaultTakeoverTime(
  { paths }: BootLab,
  lab: (...words: [string, ...string[]]) => Promise<unknown>,
): Promise<void> {
  for (const name of labMembers.toReversed()) {
    await lab("head", "crash", name);
    const file = memberFiles(memberPaths(paths, name).stateDirectory).membership;
    const membership = JSON.parse(readFileSync(file, "utf8"));
    writeFileSync(
      file,
      JSON.stringify({ ...membership, roster: { ...membership.roster, takeoverMs: defaultTakeoverMs } }),
    );
  }
  await lab("head", "start");
}

/** The lab's programs have sessions of their own, and the kernel shares the cores among sessions first (sched(7)). */
async function raisePriority(paths: BootLab["paths"]): Promise<void> {
  for (const { namespace } of [paths, ...labMembers.map((name) => memberPaths(paths, name))])
    for (const { pid } of await processesIn(namespace))
      orUndefined(() => writeFileSync(`/proc/${pid}/autogroup`, "-10"));
}

/** Returns the longest time in seconds between two completed reads, which includes the start of the reading program. */
async function longestRead({ on, paths }: BootLab, event: () => Promise<unknown>): Promise<number> {
  const ends = async (): Promise<number[]> => {
    const lines = (await on(node, "cat /tmp/reads")).split("\n").filter(Boolean);
    const wrong = lines.find((line) => !/^[\d.]+$/.test(line));
    if (wrong !== undefined) throw new Error(`a read on the node has failed: ${wrong}`);
    return lines.map(Number);
  };
  await raisePriority(paths);
  // The heads settle first, and the event falls on a random moment of their timers.
  await pause(6000 + Math.random() * 1000);
  const from = (await ends()).length - 1;
  await event();
  await pause(5000);
  const { length } = await ends();
  const all = await eventually("the node reads again", 120, () =>
    ends().then((now) => (now.length > length ? now.slice(from) : undefined)),
  );
  return Math.max(...all.map((end, at) => end - (all[at - 1] ?? end)));
}
