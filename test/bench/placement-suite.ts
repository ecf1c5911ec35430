import {
  type MakespanFigures,
  measureMakespan,
  measureMemory,
  measureSlowdown,
} from "../simulate-cluster/job-measures.ts";
import type { JobClusterOptions, Policy } from "../simulate-cluster/jobs.ts";
import { measureChoice } from "./choice-cost.ts";
import { type Bench, Measurements } from "./measuring.ts";
import { goal, ours, type Row } from "./report.ts";

const nodes = 14;

const makespanGoal = 1.1;
const slowdownGoal = 1.45;

function hogsOnFive(id: number): { hogs: number } {
  return { hogs: id <= 5 ? 1 : 0 };
}

/** What one submitter works with, as mpmake does: so many jobs at a time. */
const submitters: readonly {
  name: string;
  atATime: number;
  machine?: NonNullable<JobClusterOptions["machine"]>;
  /** Of the jobs. Default: all. */
  share?: number;
}[] = [
  { name: "28 jobs at a time", atATime: 28 },
  { name: "16 jobs at a time", atATime: 16 },
  {
    name: "half of them at half the speed",
    atATime: 28,
    machine: (id) => ({ speed: id % 2 === 0 ? 0.5 : 1 }),
  },
  { name: "a process that never ends on five", atATime: 28, machine: hogsOnFive },
  { name: "the same with half the jobs", atATime: 28, machine: hogsOnFive, share: 0.5 },
];

/** As long as what nodes know of each other is old, which is the hard case. */
const shortJobMs = 340;

/** Placement in simulated time: the agent's own gossip and placement, and the textbook's rules on the same jobs. */
export async function placementSuite({ workplace, quick }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  for (const seed of quick ? [1] : [1, 2, 3]) {
    workplace.say(`placement, ${nodes} nodes, simulated, seed ${seed}`);
    await measureOneSubmitter(measurements, { seed, jobs: 2000 });
    await measureManySubmitters(measurements, { seed, jobs: 4000 });
    const memory = { jobs: 1000, meanMs: 1000, memoryMiB: 2048, share: 0.8 };
    const { overcommitted } = await measureMemory({ nodes, policy: "ours", seed }, memory);
    measurements.addWithGoal(
      "1,000 jobs that want 80 % of all memory",
      "nodes overcommitted",
      overcommitted,
      0,
    );
  }
  workplace.say("placement, CPU time per decision");
  const costUs = await measureChoice(nodes);
  measurements.add(`${nodes} nodes, a choice`, ours, "µs CPU", costUs);
  for (const many of [1000, 10_000]) {
    const row = `${many.toLocaleString("en")} nodes, a choice`;
    measurements.add(row, ours, "µs CPU", await measureChoice(many));
    measurements.add(row, `with ${nodes}`, "µs CPU", costUs);
  }
  if (!quick) await measureLarge(measurements, workplace.say);
  return measurements.rows("placement");
}

/** Minutes each: what is simulated is thousands of members' gossip. */
async function measureLarge(measurements: Measurements, say: (text: string) => void): Promise<void> {
  say("placement, 1,000 nodes, simulated");
  const options = { nodes: 1000, policy: "ours", seed: 1 } as const;
  const { ratio } = await measureMakespan(options, { jobs: 35_000, atATime: 500, meanMs: 200 });
  measurements.addWithGoal(
    "1,000 nodes, one submitter, 500 jobs at a time",
    "x the least time",
    ratio,
    makespanGoal,
  );
  for (const { many, jobs, meanMs } of [
    { many: 1000, jobs: 6000, meanMs: 1000 },
    { many: 10_000, jobs: 40_000, meanMs: 300 },
  ]) {
    say(`placement, ${many.toLocaleString("en")} submitters, simulated`);
    const work = { jobs, meanMs, busy: 0.7 };
    const { slowdown } = await measureSlowdown({ ...options, nodes: many }, work);
    const row = `${many.toLocaleString("en")} nodes, as many submitters, 70 % busy, mean`;
    measurements.addWithGoal(row, "x its time alone", slowdown, slowdownGoal);
  }
}

async function measureOneSubmitter(
  measurements: Measurements,
  { seed, jobs }: { seed: number; jobs: number },
): Promise<void> {
  for (const { name, atATime, machine, share = 1 } of submitters) {
    const row = `${nodes} nodes, one submitter, ${name}`;
    const run = async (policy: Policy): Promise<MakespanFigures> =>
      await measureMakespan(
        { nodes, policy, seed, ...(machine === undefined ? {} : { machine }) },
        { jobs: jobs * share, atATime, meanMs: 2000 },
      );
    const own = await run("ours");
    measurements.addWithGoal(row, "x the least time", own.ratio, makespanGoal);
    if (machine !== undefined) measurements.add(row, "moved at no cost", "x the least time", own.ifMoved());
    for (const policy of ["round robin", "two choices"] as const)
      measurements.add(row, policy, "x the least time", (await run(policy)).ratio);
  }
}

async function measureManySubmitters(
  measurements: Measurements,
  { seed, jobs }: { seed: number; jobs: number },
): Promise<void> {
  const row = `${nodes} nodes, ${nodes} submitters, 70 % busy, mean`;
  const work = { jobs, meanMs: shortJobMs, busy: 0.7 };
  const run = async (policy: Policy): Promise<number> =>
    (await measureSlowdown({ nodes, policy, seed }, work)).slowdown;
  measurements.add(row, ours, "x its time alone", await run("ours"));
  measurements.add(row, goal, "x its time alone", slowdownGoal);
  for (const policy of ["two choices", "random"] as const)
    measurements.add(row, policy, "x its time alone", await run(policy));
}
