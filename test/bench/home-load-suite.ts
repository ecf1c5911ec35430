import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { digestsBelow } from "../support/jobs/small-project.ts";
import {
  agentPrograms,
  build,
  type Cluster,
  daemonSeconds,
  networkIdOf,
  startFarms,
  withCluster,
} from "./build-cluster.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";
import { layTree, type Tree, trees } from "./source-trees.ts";

/** With more than five machines, the rivals do not compile on the home node. */
const machines = 6;
const nodeIds = Array.from({ length: machines - 1 }, (_, at) => at + 2);
const wantedShare = 95;

/** Debian's configuration gives this directory about 100 objects. */
const linuxDirectory = "mm/";

const jansson = { package: "jansson", machines, share: 1, arguments: [] };
const projects: readonly Tree[] = [
  {
    ...jansson,
    name: "Jansson with libtool",
    programs: { autoreconf: "autoconf", automake: "automake", libtoolize: "libtool" },
    configure: "autoreconf -i && ./configure --quiet CFLAGS=-O2",
  },
  {
    ...jansson,
    name: "Jansson with CMake's makefiles",
    programs: { cmake: "cmake" },
    cmake: ["-B", "out", "-DJANSSON_BUILD_DOCS=OFF", "-DCMAKE_C_FLAGS=-O2"],
    arguments: ["-C", "out"],
  },
];

/**
 * mpmake fills the home node's CPUs first. The sleeping line makes them count as full, but lets the lines run that cannot leave. The CPU time
 * that remains at home is what limits a rack, however many nodes it has.
 */
const fullHome = `.PHONY: all hold build
all: hold build
hold: ; @sleep infinity & echo $$! >$(PID_FILE); wait
build: ; @sleep 1; $(MAKE) $(WORDS); status=$$?; kill $$(cat $(PID_FILE)); exit $$status
`;

/** The shell's `times` prints its own CPU time, and then that of the compiler. */
const timedCompiler = `#!/bin/sh
/usr/bin/gcc "$@"; status=$?
[ -z "$TIMES" ] || { readlink /proc/self/ns/net; times; } >$TIMES/$$
exit $status
`;

type Scene = { bench: Bench; cluster: Cluster; measurements: Measurements; rounds: number };

/** Measures the CPU time that a build needs on its home node, and the share that leaves. */
export async function homeLoadSuite(bench: Bench): Promise<Row[]> {
  const { quick, rounds = quick ? 1 : 3 } = bench;
  const measurements = new Measurements();
  for (const project of [undefined, ...projects])
    await withCluster(machines, (cluster) => {
      const scene = { bench, cluster, measurements, rounds };
      return project === undefined ? measureLinux(scene) : measureProject(scene, project);
    }).catch((error: unknown) => measurements.fail(ours, error, project?.name ?? "Linux"));
  return measurements.rows("home-load");
}

function withFullHome(
  { nodes }: Cluster,
  words: readonly string[],
): { file: string; words: string[]; env: Record<string, string> } {
  const makefile = join(nodes.shared, "full-home.mk");
  writeFileSync(makefile, fullHome);
  return {
    file: nodes.command(1, "mpmake").file,
    words: ["--no-print-directory", "-f", makefile],
    env: { WORDS: words.join(" "), PID_FILE: join(nodes.place, "hold.pid"), MPMAKE_HOME: "hold" },
  };
}

async function measureProject({ bench, cluster, measurements, rounds }: Scene, tree: Tree): Promise<void> {
  const { nodes } = cluster;
  const [compiler, times] = [join(nodes.shared, "cc"), join(nodes.place, "times")];
  writeFileSync(compiler, timedCompiler, { mode: 0o755 });
  const environment = { CC: compiler };
  const copy = await (await layTree({ ...tree, environment }, nodes.shared, bench.workplace.say))(ours);
  if (tree.cmake !== undefined) await execa("cmake", tree.cmake, { cwd: copy.cwd, env: environment });
  await copy.save();
  const home = await networkIdOf(nodes, 1);
  const { env, ...command } = withFullHome(cluster, copy.arguments);
  for (let round = 0; round < rounds; round += 1) {
    await copy.restore();
    await execa("sh", ["-c", 'rm -rf "$0" && mkdir "$0"', times]);
    await build(cluster, {
      ...command,
      cwd: copy.cwd,
      env: { ...env, TIMES: times, MPMAKE_IGNORE: `${times}*` },
    });
    const seconds = { home: 0, all: 0 };
    for (const name of readdirSync(times)) {
      const [network, , children = ""] = readFileSync(join(times, name), "utf8").split("\n");
      for (const [, minutes, rest] of children.matchAll(/(\d+)m([\d.]+)s/g)) {
        seconds.all += 60 * Number(minutes) + Number(rest);
        if (network === home) seconds.home += 60 * Number(minutes) + Number(rest);
      }
    }
    const share = 100 * (1 - seconds.home / seconds.all);
    measurements.addWithGoal(`${tree.name}, the compiler's CPU time`, "% on nodes", share, wantedShare);
  }
}

async function measureLinux({ bench, cluster, measurements, rounds }: Scene): Promise<void> {
  const { nodes } = cluster;
  const { say } = bench.workplace;
  const config = (await bench.rivals.get("linux-config")).command.at(-1);
  const tree: Tree = {
    ...trees.linux,
    name: `Linux 6.1 with Debian's configuration, ${linuxDirectory}`,
    arguments: [],
    configure: `mkdir build && xz -dc ${config} >build/.config && make -s O=build olddefconfig`,
  };
  const copy = await (await layTree(tree, nodes.shared, say))("all");
  const words = [...copy.arguments, linuxDirectory];
  const plain = {
    cwd: copy.cwd,
    env: { ...nodes.command(1, "mpmake").env, ...tree.environment },
    extendEnv: false,
  };
  await execa("make", ["-j2", ...copy.arguments, "prepare"], plain);
  await copy.save();
  await execa("make", ["-j2", ...words], plain);
  const expected = digestsBelow(join(copy.output, linuxDirectory));
  const objects = [...expected.keys()].filter((name) => name.endsWith(".o")).length;
  const name = `${tree.name}, ${objects} objects`;
  const farms = await startFarms(bench, cluster, tree, (farm, error) => measurements.fail(farm, error, name));
  const tools = [
    { server: ours, daemons: agentPrograms, ...withFullHome(cluster, words) },
    ...[...farms].map(([server, { environment }]) => ({
      server,
      daemons: server === "distcc" ? /^distcc/ : /^icecc/,
      file: "make",
      words: [`-j${2 * machines - 1}`, ...words],
      env: environment,
    })),
  ];
  const run = async ({ daemons, env, ...command }: (typeof tools)[number]): Promise<[number, number]> => {
    const read = () =>
      Promise.all([daemonSeconds(nodes, [1], daemons), daemonSeconds(nodes, nodeIds, daemons)]);
    const before = await read();
    const { cpuSeconds } = await build(cluster, {
      ...command,
      cwd: copy.cwd,
      env: { ...tree.environment, ...env },
    });
    const after = await read();
    return [cpuSeconds + after[0] - before[0], after[1] - before[1]];
  };
  try {
    for (let round = 0; round < rounds; round += 1)
      for (const tool of tools) {
        await copy.restore();
        // A second run has only make's start, which a whole build spreads over thousands of objects.
        const [whole, start] = [await run(tool), await run(tool)];
        const [home, away] = [whole[0] - start[0], whole[1] - start[1]];
        say(
          `home-load, ${tool.server}: ${home.toFixed(1)} s at home, ${away.toFixed(1)} s on nodes, start ${start[0].toFixed(1)} s`,
        );
        measurements.add(`${name}, the home node for each`, tool.server, "ms CPU", (1000 * home) / objects);
        measurements.add(`${name}, all CPU time`, tool.server, "% on nodes", (100 * away) / (home + away));
        const found = tool.server === ours ? digestsBelow(join(copy.output, linuxDirectory)) : expected;
        const differing = [...expected].find(([file, digest]) => found.get(file) !== digest);
        if (differing !== undefined) measurements.fail(ours, `${differing[0]} differs from make's`, name);
      }
    measurements.add(`${name}, all CPU time`, goal, "% on nodes", wantedShare);
  } finally {
    for (const farm of farms.values()) await farm.stop();
  }
}
