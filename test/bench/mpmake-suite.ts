import { mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { type ClusterRack, createClusterRack } from "../support/cluster-rack.ts";
import { digestsBelow } from "../support/small-project.ts";
import { type Farm, type FarmName, startFarm } from "./compile-farms.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ProcessorShares } from "./processor-share.ts";
import { median, ours, type Row } from "./report.ts";
import { layTree, type Tree, treeNames, trees } from "./source-trees.ts";

/** The home and four others, each as fast as a share of a processor that goes with the tree. */
const machines = 5;

/** In builds: one line that runs, and one that is there when it ends, on each of the others. As many have the rivals. */
const placesAway = 2 * (machines - 1);

/** Lines that want no processor, so many that their times together tell what one costs more than in make. */
const idleLines = 240;
const idleMakefile = `all: ${Array.from({ length: idleLines }, (_, index) => `t${index}`).join(" ")}\nt%:\n\t@/usr/bin/env sleep 0.1\n`;

export async function mpmakeSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const shares = new ProcessorShares();
  const nodes = await createClusterRack(machines);
  try {
    const groups = nodes.membership.members.map(({ name }) => shares.make(name));
    for (const { id } of nodes.membership.members) nodes.start(id, groups[id - 1]);
    for (const { id } of nodes.membership.members)
      await nodes.knows(id, nodes.membership.members.map((member) => `${member.id}:alive`).join(" "));
    for (const [at, group] of groups.entries()) ProcessorShares.fill(group, await networkIdOf(nodes, at + 1));
    const cluster = { nodes, groups };
    if (bench.trees === undefined) {
      const overhead = await measureOverhead(bench, cluster, measurements);
      measurements.addWithGoal("14 nodes, by the model", "times as fast", modelledSpeedUp(overhead), 10.5);
      await measureTiny(bench, cluster, measurements);
    }
    for (const name of bench.trees ?? (bench.quick ? treeNames.slice(0, 1) : treeNames)) {
      shares.set(trees[name].share);
      await measureTree(bench, cluster, trees[name], measurements).catch((error: unknown) =>
        measurements.fail(ours, error, trees[name].name),
      );
    }
    return measurements.rows("mpmake");
  } finally {
    await nodes.dispose();
    shares.dispose();
  }
}

/** Whole agents, and the group of processes of each. */
type Cluster = { nodes: ClusterRack; groups: readonly string[] };

const nameOf = (id: number): string => `n${String(id).padStart(3, "0")}`;
const networkOf = (nodes: ClusterRack, id: number): string =>
  `--net=/run/netns/${nodes.rack.client(nameOf(id)).namespace}`;

async function networkIdOf(nodes: ClusterRack, id: number): Promise<string> {
  return (await execa("nsenter", [networkOf(nodes, id), "readlink", "/proc/self/ns/net"])).stdout;
}

type Build = {
  cwd: string;
  file: string;
  words: readonly string[];
  env?: Record<string, string>;
};

/** On the home, which has one processor. */
async function build(
  { nodes, groups: [home] }: Cluster,
  { cwd, file, words, env = {} }: Build,
): Promise<Spent> {
  const script = `echo $$ > ${home}; TIMEFORMAT='%R %U %S'; time taskset -c 0 nsenter ${networkOf(nodes, 1)} "$@" >/dev/null`;
  const { stderr } = await execa("bash", ["-c", script, "build", file, ...words], {
    cwd,
    env: {
      ...nodes.command(1, "mpmake").env,
      MPMAKE_NODE_SHELL: join(nodes.place, "native/mpmake/sh"),
      MPMAKE_SLOTS: `${machines - 1}`,
      ...env,
    },
    extendEnv: false,
  });
  const [seconds = 0, user = 0, system = 0] = (stderr.trim().split("\n").at(-1) ?? "").split(" ").map(Number);
  return { seconds, cpuSeconds: user + system };
}
type Spent = { seconds: number; cpuSeconds: number };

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
    const before = agentSeconds(await networkIdOf(nodes, 1));
    const own = await build(cluster, { cwd, file: mpmake, words: [] });
    const agent = agentSeconds(await networkIdOf(nodes, 1)) - before;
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

/** Processor time so far of the agent and mexecd of a network namespace. */
function agentSeconds(network: string): number {
  let ticks = 0;
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      if (readlinkSync(`/proc/${pid}/ns/net`) !== network) continue;
      const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
      ticks += Number(fields[11]) + Number(fields[12]);
    } catch {
      // It has ended meanwhile.
    }
  }
  return ticks / 100;
}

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

/** Whole builds by mpmake, distcc and icecream on the same machines, with the same number of jobs. */
async function measureTree(
  bench: Bench,
  cluster: Cluster,
  tree: Tree,
  measurements: Measurements,
): Promise<void> {
  const { nodes } = cluster;
  const { say } = bench.workplace;
  const ready = await layTree(tree, nodes.shared, say);
  const name = `${tree.name}, ${machines} machines of ${tree.share} processors`;
  const once = async (server: string, file: string, words: readonly string[], env = {}): Promise<void> => {
    say(`mpmake, ${name}: ${server}`);
    await ready.renew();
    const all = { ...tree.environment, ...env };
    const { seconds } = await build(cluster, {
      cwd: ready.source,
      file,
      words: [...words, ...tree.arguments],
      env: all,
    });
    say(`mpmake, ${name}: ${server}: ${seconds.toFixed(1)} s`);
    measurements.add(name, server, "s", seconds);
  };
  say(`mpmake, ${name}: make, for the expected files`);
  await execa("make", ["-j2", ...tree.arguments], {
    cwd: ready.source,
    env: { ...nodes.command(1, "mpmake").env, ...tree.environment },
    extendEnv: false,
  });
  const expected = digestsBelow(ready.output);
  const farms = await startFarms(bench, cluster, tree, (farm, error) => measurements.fail(farm, error, name));
  try {
    for (let round = 0; round < (bench.quick ? 1 : tree.rounds); round += 1) {
      await once(ours, nodes.command(1, "mpmake").file, [], { MPMAKE_SLOTS: `${placesAway}` });
      const differing = differences(digestsBelow(ready.output), expected);
      if (differing.length > 0)
        measurements.fail(ours, `files differ from those of make: ${differing.slice(0, 20).join(" ")}`, name);
      for (const [rival, { command, environment }] of farms)
        await once(rival, "make", [`-j${placesAway + 1}`, `CC=${command} gcc`], environment);
    }
  } finally {
    for (const farm of farms.values()) await farm.stop();
  }
}

async function startFarms(
  bench: Bench,
  { nodes, groups }: Cluster,
  tree: Tree,
  failed: (farm: FarmName, error: unknown) => void,
): Promise<Map<FarmName, Farm>> {
  const farmMachines = nodes.membership.members.map(({ id, address }) => ({
    address,
    enter: ["bash", "-c", `echo $$ > ${groups[id - 1]}; exec nsenter ${networkOf(nodes, id)} "$@"`, "enter"],
  }));
  const farms = new Map<FarmName, Farm>();
  for (const each of ["distcc", "icecream"] as const) {
    try {
      farms.set(each, await startFarm[each](bench, farmMachines, join(nodes.place, tree.package)));
    } catch (error) {
      failed(each, error);
    }
  }
  return farms;
}

/** Files that are missing or other on either side. */
function differences(one: ReadonlyMap<string, string>, other: ReadonlyMap<string, string>): string[] {
  const names = new Set([...one.keys(), ...other.keys()]);
  return [...names].filter((name) => one.get(name) !== other.get(name));
}
