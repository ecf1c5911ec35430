import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { digestsBelow } from "../support/jobs/small-project.ts";
import {
  agentPrograms,
  build,
  type Cluster,
  daemonSeconds,
  type Spent,
  startFarms,
  withCluster,
} from "./build-cluster.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { median, ours, type Row } from "./report.ts";
import { layTree, type Tree, treeNames, trees } from "./source-trees.ts";

/** The number of machines on which the cost of a recipe line is measured. */
const machines = 5;

/** Lines that want no processor, so many that their times together tell what one costs more than in make. */
const idleLines = 240;
const idleMakefile = `all: ${Array.from({ length: idleLines }, (_, index) => `t${index}`).join(" ")}\nt%:\n\t@/usr/bin/env sleep 0.1\n`;

export async function mpmakeSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  if (bench.trees === undefined) {
    await withCluster(machines, async (cluster) => {
      const overhead = await measureOverhead(bench, cluster, measurements);
      measurements.addWithGoal("14 nodes, by the model", "times as fast", modelledSpeedUp(overhead), 10.5);
      await measureTiny(bench, cluster, measurements);
    });
  }
  for (const name of bench.trees ?? (bench.quick ? treeNames.slice(0, 1) : treeNames)) {
    const tree = trees[name];
    await withCluster(tree.machines, (cluster) => measureTree(bench, cluster, tree, measurements)).catch(
      (error: unknown) => measurements.fail(ours, error, tree.name),
    );
  }
  return measurements.rows("mpmake");
}

/** What a line costs beyond its own time: in all the places together, and of the home's processor (client and agent). */
async function measureOverhead(
  bench: Bench,
  cluster: Cluster,
  measurements: Measurements,
): Promise<Overhead> {
  const { nodes } = cluster;
  const cwd = join(nodes.shared, "idle");
  mkdirSync(cwd);
  writeFileSync(join(cwd, "Makefile"), idleMakefile);
  const mpmake = nodes.command(1, "mpmake").file;
  const found: Overhead[] = [];
  for (let round = 0; round < (bench.quick ? 1 : 3); round += 1) {
    bench.workplace.say(`mpmake, recipe lines that only sleep, round ${round + 1}`);
    const theirs = await build(cluster, { cwd, file: "make", words: [`-j${machines}`] });
    const before = await daemonSeconds(nodes, [1], agentPrograms);
    const own = await build(cluster, {
      cwd,
      file: mpmake,
      words: [],
      env: { MPMAKE_SLOTS: `${machines - 1}` },
    });
    const agent = (await daemonSeconds(nodes, [1], agentPrograms)) - before;
    const overhead = {
      lineMs: ((own.seconds - theirs.seconds) * machines * 1000) / idleLines,
      homeMs: ((own.cpuSeconds + agent - theirs.cpuSeconds) * 1000) / idleLines,
    };
    measurements.addWithGoal("a line, beyond its own time", "ms", overhead.lineMs, 8);
    measurements.addWithGoal("a line, of the home's processor", "ms CPU", overhead.homeMs, 3);
    found.push(overhead);
  }
  return {
    lineMs: median(found.map(({ lineMs }) => lineMs)) ?? 0,
    homeMs: median(found.map(({ homeMs }) => homeMs)) ?? 0,
  };
}
type Overhead = { lineMs: number; homeMs: number };

/**
 * Fourteen nodes of one processor, lines of half a second, more than there are places for. Thirteen nodes do a line in its time and the overhead; the home
 * does lines in what the handing out of theirs leaves of its processor; the whole takes 6 % longer than that, as placement's simulations have it (the
 * last lines, uneven nodes).
 */
function modelledSpeedUp({ lineMs, homeMs }: Overhead): number {
  const lineTimeMs = 500;
  const away = 13 / (lineTimeMs + lineMs);
  const home = Math.max(0, 1 - away * homeMs) / lineTimeMs;
  return ((away + home) * lineTimeMs) / 1.06;
}

/** A build of one file, as often as says something of a few milliseconds. */
async function measureTiny(bench: Bench, cluster: Cluster, measurements: Measurements): Promise<void> {
  const { nodes } = cluster;
  bench.workplace.say("mpmake, a single-file program");
  const cwd = join(nodes.shared, "tiny");
  mkdirSync(cwd);
  writeFileSync(join(cwd, "hello.c"), '#include <stdio.h>\nint main(void) { return puts("hello") < 0; }\n');
  writeFileSync(
    join(cwd, "Makefile"),
    "hello: hello.o\n\tcc -o $@ $<\nhello.o: hello.c\n\tcc -O2 -c -o $@ $<\n",
  );
  for (let round = 0; round < (bench.quick ? 9 : 25); round += 1) {
    const theirs = await build(cluster, { cwd, file: "make", words: ["-B", "-j2"] });
    const own = await build(cluster, { cwd, file: nodes.command(1, "mpmake").file, words: ["-B"] });
    measurements.add("a program of one file", ours, "ms", own.seconds * 1000);
    measurements.add("a program of one file", "make", "ms", theirs.seconds * 1000);
  }
}

/**
 * Builds a tree with mpmake, distcc and icecream. mpmake chooses its number of jobs, as it does for users; the rivals get its maximum. The rivals
 * keep only a few machines busy, so they run at the same time, each with CPU quotas of its own.
 */
async function measureTree(
  bench: Bench,
  cluster: Cluster,
  tree: Tree,
  measurements: Measurements,
): Promise<void> {
  const { nodes } = cluster;
  const { say } = bench.workplace;
  const copyFor = await layTree(tree, nodes.shared, say);
  const name = `${tree.name}, ${tree.machines} machines of ${tree.share} processors`;
  const tool = tree.cmake === undefined ? "make" : "ninja";
  const launcher = { CMAKE_C_COMPILER_LAUNCHER: nodes.command(1, "mpcc").file };
  const prepare = async (server: string, on: Cluster, file: string, words: string[], more = {}) => {
    const copy = await copyFor(server);
    const run = (targets: readonly string[] = []): Promise<Spent> =>
      build(on, {
        cwd: copy.cwd,
        file,
        words: [...words, ...copy.arguments, ...targets],
        env: { ...tree.environment, ...more },
      });
    if (tree.cmake !== undefined)
      await build(on, {
        cwd: copy.cwd,
        file: "cmake",
        words: tree.cmake,
        env: { ...tree.environment, ...more },
      });
    if (tree.prepared !== undefined) await run(tree.prepared);
    await copy.save();
    const measure = async (): Promise<void> => {
      await copy.restore();
      const { seconds, cpuSeconds } = await run(tree.targets);
      say(`mpmake, ${name}: ${server}: ${seconds.toFixed(1)} s`);
      measurements.add(name, server, "s", seconds);
      measurements.add(`${name}, ${tool}'s processes on the home node`, server, "ms CPU", cpuSeconds * 1000);
    };
    return { server, copy, measure };
  };
  const farms = await startFarms(bench, cluster, tree, (farm, error) => measurements.fail(farm, error, name));
  try {
    const [own, ...rivals] = await Promise.all([
      prepare(
        ours,
        cluster,
        nodes.command(1, "mpmake").file,
        tool === "make" ? [] : ["--run", tool],
        launcher,
      ),
      ...[...farms].map(([rival, { groups, environment }]) =>
        prepare(rival, { ...cluster, groups }, tool, [`-j${2 * tree.machines - 1}`], environment),
      ),
    ]);
    say(`mpmake, ${name}: ${tool}, for the expected files`);
    await execa(tool, ["-j2", ...own.copy.arguments, ...(tree.targets ?? [])], {
      cwd: own.copy.cwd,
      env: { ...nodes.command(1, "mpmake").env, ...tree.environment },
      extendEnv: false,
    });
    const expected = digestsBelow(own.copy.output);
    cluster.shares.set(tree.share);
    for (let round = 0; round < (bench.rounds ?? (bench.quick ? 1 : 3)); round += 1) {
      await own.measure();
      const differing = differences(digestsBelow(own.copy.output), expected);
      if (differing.length > 0)
        measurements.fail(
          ours,
          `files differ from those of ${tool}: ${differing.slice(0, 20).join(" ")}`,
          name,
        );
      await Promise.all(
        rivals.map(({ server, measure }) =>
          measure().catch((error: unknown) => measurements.fail(server, error, name)),
        ),
      );
    }
  } finally {
    for (const farm of farms.values()) await farm.stop();
  }
}

/** Returns the files that are missing or differ on either side, except for Ninja's records of times. */
function differences(one: ReadonlyMap<string, string>, other: ReadonlyMap<string, string>): string[] {
  const names = new Set([...one.keys(), ...other.keys()]);
  return [...names].filter((name) => one.get(name) !== other.get(name) && !name.includes("/.ninja_"));
}
