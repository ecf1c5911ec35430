import { spawn } from "node:child_process";
import { rmSync } from "node:fs";
import { cpus } from "node:os";
import { join } from "node:path";
import { type ClusterOptions, mixedLoad, SimulatedCluster } from "../simulate-cluster/cluster.ts";
import {
  measureAges,
  measureDeath,
  measureFalseDeaths,
  measureTraffic,
} from "../simulate-cluster/measures.ts";
import { GossipProcess, gossipClients, writeMembership } from "../support/cluster/gossip-rack.ts";
import { withRack } from "../support/network/netns.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { ours, type Row } from "./report.ts";
import { pause } from "./workplace.ts";

/** What a cluster of some size is to reach; simulated with the agent's own code, traffic with the headers of IPv4 and UDP. */
type Goals = {
  nodes: number;
  /** Of several kinds and at work; else alike and idle. */
  mixed?: true;
  /** Simulated before it is measured: until the first entries have been everywhere. */
  warmUpMs: number;
  meanMs?: number;
  p99Ms?: number;
  freshestMs?: number;
  kilobytes: number;
  deathMs?: number;
  lossPercentOlder?: number;
};

const sizes: readonly Goals[] = [
  {
    nodes: 14,
    warmUpMs: 20_000,
    meanMs: 450,
    p99Ms: 1200,
    kilobytes: 4,
    deathMs: 5000,
    lossPercentOlder: 25,
  },
  { nodes: 1000, warmUpMs: 15_000, meanMs: 2500, p99Ms: 7000, kilobytes: 12, deathMs: 15_000 },
  { nodes: 1000, mixed: true, warmUpMs: 15_000, meanMs: 2500, p99Ms: 7000, kilobytes: 12 },
  { nodes: 10_000, warmUpMs: 8000, freshestMs: 3000, kilobytes: 7 },
];

const realMembers = 14;

/** How long members share their processors with others that want all of them; an hour by hand: `GOSSIP_BUSY_SECONDS=3600`. */
function busySeconds(quick: boolean): number {
  return Number(process.env["GOSSIP_BUSY_SECONDS"] ?? (quick ? 15 : 60));
}

export async function gossipSuite(bench: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  for (const goals of bench.quick ? sizes.slice(0, 1) : sizes) {
    bench.workplace.say(`gossip, ${goals.nodes} nodes, simulated`);
    simulate(goals, measurements);
  }
  bench.workplace.say(`gossip, ${realMembers} simulated nodes at full CPU load`);
  const minutes = bench.quick ? 10 : 60;
  measurements.addWithGoal(
    `${realMembers} nodes, ${minutes} simulated minutes at full processors`,
    "false deaths",
    measureFalseDeaths(started(realMembers, 20_000), minutes * 60_000),
    0,
  );
  bench.workplace.say(`gossip, ${realMembers} processes in network namespaces`);
  try {
    await measureProcesses(bench, measurements);
  } catch (error) {
    measurements.fail(ours, error, `${realMembers} processes`);
  }
  return measurements.rows("gossip");
}

function started(nodes: number, warmUpMs: number, options: Partial<ClusterOptions> = {}): SimulatedCluster {
  const cluster = new SimulatedCluster({ nodes, ...options });
  cluster.start();
  cluster.runFor(warmUpMs);
  return cluster;
}

function simulate(goals: Goals, measurements: Measurements): void {
  const { nodes, warmUpMs, mixed = false } = goals;
  const add = (
    what: string,
    unit: "ms" | "kB/s" | "% older",
    value: number,
    wanted: number | undefined,
  ): void => {
    if (wanted !== undefined)
      measurements.addWithGoal(
        `${nodes.toLocaleString("en")} nodes${mixed ? " of three kinds, at work" : ""}, ${what}`,
        unit,
        value,
        wanted,
      );
  };
  const look = { rounds: nodes < 100 ? 200 : 8, apartMs: 70, observers: 200 };
  const cluster = started(nodes, warmUpMs, mixed ? { load: mixedLoad } : {});
  const traffic = measureTraffic(cluster, cluster.ids, nodes < 100 ? 20_000 : 3000);
  const ages = measureAges(cluster, look);
  add("mean age", "ms", ages.meanMs, goals.meanMs);
  add("age, p99", "ms", ages.p99Ms, goals.p99Ms);
  add("age of the freshest hundred", "ms", ages.freshestMs, goals.freshestMs);
  add("sent by each", "kB/s", traffic / 1000, goals.kilobytes);
  if (goals.deathMs !== undefined)
    add("a death known to all", "ms", measureDeath(cluster, 3, 60_000) ?? Infinity, goals.deathMs);
  if (goals.lossPercentOlder !== undefined) {
    const { meanMs } = measureAges(started(nodes, warmUpMs, { loss: 0.1 }), look);
    add("one datagram in ten lost", "% older", (meanMs / ages.meanMs - 1) * 100, goals.lossPercentOlder);
  }
}

/** The same in processes of their own: what a processor has to do for it, and whether anybody dies of a lack of it. */
async function measureProcesses(bench: Bench, measurements: Measurements): Promise<void> {
  const ids = Array.from({ length: realMembers }, (_each, index) => index + 1);
  const file = join(bench.workplace.scratch("gossip"), "members.json");
  writeMembership(file, ids);
  await withRack({ clients: gossipClients(realMembers) }, async (rack) => {
    const members = ids.map((id) => new GossipProcess(rack, { file, id }));
    const allAlive = ids.map((id) => `${id}:alive`).join(" ");
    await Promise.all(members.map(async (member) => await member.knows(allAlive)));
    // V8 compiles for a minute or so what runs four times a second.
    await pause(bench.quick ? 3000 : 90_000);
    await measureIdle(members, bench.quick ? 8 : 30, measurements);
    await measureBusy(members, busySeconds(bench.quick), measurements);
    const startMs = performance.now();
    await members[0]?.killed();
    await Promise.all(members.slice(1).map(async (member) => await member.knows("1:dead")));
    measurements.addWithGoal(
      `${realMembers} processes, a death known to all`,
      "ms",
      performance.now() - startMs,
      5000,
    );
  });
  rmSync(file);
}

async function measureIdle(
  members: readonly GossipProcess[],
  seconds: number,
  measurements: Measurements,
): Promise<void> {
  const name = `${realMembers} processes, idle`;
  const look = async () => await Promise.all(members.map(async (member) => await member.figures()));
  const before = await look();
  // Left alone: to answer a look costs as much as a round of gossip.
  await pause(seconds * 1000);
  const after = await look();
  const looks = [];
  for (let second = 0; second < seconds; second += 1) {
    await pause(1000);
    looks.push(...(await look()));
  }
  const cpuSeconds = sum(after.map((each) => each.cpuSeconds)) - sum(before.map((each) => each.cpuSeconds));
  measurements.addWithGoal(
    `${name}, mean age`,
    "ms",
    sum(looks.map((each) => each.ageMs)) / looks.length,
    450,
  );
  measurements.addWithGoal(
    `${name}, processor of each`,
    "% of a core",
    (cpuSeconds / members.length / seconds) * 100,
    0.3,
  );
}

/** Twice as many loops as processors, and nothing said of members that are nicer than they. */
async function measureBusy(
  members: readonly GossipProcess[],
  seconds: number,
  measurements: Measurements,
): Promise<void> {
  const from = members.map(({ lines }) => lines.length);
  const loops = Array.from({ length: cpus().length * 2 }, () => spawn("sh", ["-c", "while :; do :; done"]));
  await pause(seconds * 1000);
  for (const loop of loops) loop.kill("SIGKILL");
  const deaths = members.map(
    ({ lines }, index) => lines.slice(from[index]).filter((line) => line.includes(":dead")).length,
  );
  measurements.addWithGoal(
    `${realMembers} processes, ${seconds} s at full processors`,
    "false deaths",
    sum(deaths),
    0,
  );
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
