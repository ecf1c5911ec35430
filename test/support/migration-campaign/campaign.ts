import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { type Random, seededRandom } from "../general/seed.ts";
import { timeLimit } from "../general/time-limit.ts";
import { until } from "../general/until.ts";
import { type CampaignRack, nodes, startCampaignRack } from "./rack.ts";
import { type Job, type Result, runPlainly, startJob, summaryOf } from "./run.ts";
import { below, inputOf, type Variant } from "./workload.ts";

export type Campaign = {
  /** Returns the root of the system whose programs the nodes have. */
  programs: () => Promise<string>;
  variants: readonly Variant[];
  seed: number;
  /** This many workloads run at the same time, each with two copies. */
  roundSize: number;
  drainsPerRound: number;
  /** Some workloads are repeated until this many moves have succeeded. */
  movesLeast: number;
};

type Scene = { rack: CampaignRack; random: Random; jobs: readonly Job[] };

const pick = <Item>(random: Random, items: readonly Item[]): Item => items[below(random, items.length)];

const shuffled = <Item>(random: Random, items: readonly Item[]): Item[] =>
  items
    .map((item) => ({ item, rank: random() }))
    .toSorted((left, right) => left.rank - right.rank)
    .map(({ item }) => item);

const recordOf = async (rack: CampaignRack, job: Job) => (await rack.jobs()).find(({ id }) => id === job.id);

const movesOf = (rack: CampaignRack, job: Job): number =>
  rack.moves().filter((move) => move.job === job.id).length;

/** Moves a job to another node, and feeds it at a seeded moment of that move. Returns why it stayed. */
async function moveByCommand({ rack, random }: Scene, job: Job): Promise<string | undefined> {
  const [delayMs, step] = [below(random, 300), 1 + below(random, nodes.length - 1)];
  const from = nodes.indexOf((await recordOf(rack, job))?.node ?? "");
  const moving = rack.migrate(job.id, nodes[(from + step) % nodes.length]);
  await sleep(delayMs);
  job.feed();
  return await moving;
}

/** Overloads the node of a busy job until the balancer moves that job. A job that a command has moved would rest for ten minutes. */
async function moveByBalancing({ rack }: Scene, job: Job): Promise<void> {
  const node = (await recordOf(rack, job))?.node;
  if (node === undefined) return;
  const busy = join(job.directory, "busy");
  writeFileSync(busy, "");
  rack.setLoad(node, 12);
  job.feed();
  try {
    await until(
      `the balancer moves ${job.variant.name}`,
      () => movesOf(rack, job) > 0 || job.hasEnded(),
      120,
    );
  } finally {
    rack.setLoad(node, 0);
    rmSync(busy);
  }
}

/** Drains the node of a job that can move until each job there has left it or has a reason to stay. */
async function moveByDrain({ rack, random, jobs }: Scene): Promise<void> {
  const movable = jobs.filter(({ variant }) => variant.stays === undefined);
  if (movable.length === 0) return;
  const node = (await recordOf(rack, pick(random, movable)))?.node;
  if (node === undefined) return;
  rack.setDrained(node, true);
  await sleep(below(random, 1500));
  for (const job of jobs) job.feed();
  const isDone = async (): Promise<boolean> => {
    await sleep(400);
    const left = (await rack.jobs()).filter((record) => record.node === node);
    return left.every(({ state, cannotMove }) => state !== "moving" && cannotMove !== undefined);
  };
  await until(`${node} is drained`, isDone, 120).finally(() => rack.setDrained(node, false));
}

/** Returns how the job contradicts its entry in the list of workloads. The job must be waiting for its input. */
async function verdictErrors(scene: Scene, job: Job): Promise<string[]> {
  const { rack } = scene;
  const { name, stays } = job.variant;
  if (stays !== undefined) {
    const reasons = {
      "--dry-run": await rack.migrate("--dry-run", job.id),
      "--migrate": await moveByCommand(scene, job),
      mps: (await recordOf(rack, job))?.cannotMove,
    };
    return Object.entries(reasons)
      .filter(([, reason]) => !stays.test(reason ?? ""))
      .map(
        ([command, reason]) =>
          `${name} must stay with ${stays}, but ${command} gives: ${reason ?? "no reason"}`,
      );
  }
  // The input wakes the job during the move, and a busy program may hold a lock or read /proc for a moment.
  let reason: string | undefined;
  for (let attempt = 0; attempt < 4; attempt += 1) {
    reason = await moveByCommand(scene, job);
    if (reason === undefined) return [];
    await until("the jobs wait for input", rack.isQuiet, 120);
  }
  return [`${name} must move, but: ${reason}`];
}

async function moveAround(scene: Scene, drains: number): Promise<string[]> {
  const { rack, random, jobs } = scene;
  const [balanced, others] = [jobs.filter((job) => job.canBeBusy), jobs.filter((job) => !job.canBeBusy)];
  for (const job of [...jobs, ...jobs, ...jobs]) job.feed();
  // These moves meet programs that are still starting.
  for (const job of shuffled(random, others).slice(0, Math.ceil(others.length / 3)))
    await moveByCommand(scene, job);
  for (const job of balanced) await moveByBalancing(scene, job);
  for (let drain = 0; drain < drains; drain += 1) await moveByDrain(scene);
  await Promise.all(jobs.map((job) => moveByCommand(scene, job)));
  const errors: string[] = [];
  for (const copies of Map.groupBy(jobs, ({ variant }) => variant).values()) {
    await until("the jobs wait for input", rack.isQuiet, 120);
    errors.push(...(await verdictErrors(scene, pick(random, copies))));
  }
  return errors;
}

/** Runs some workloads plainly, and then all at once as jobs that move. Returns what went wrong. */
async function runRound(rack: CampaignRack, random: Random, variants: readonly Variant[], drains: number) {
  const balanced = variants.find(({ stays }) => stays === undefined);
  const inputs = new Map(variants.map((variant) => [variant, inputOf(variant, random)]));
  const expected = new Map<Variant, Result>();
  for (const [variant, input] of inputs) expected.set(variant, await runPlainly(rack, variant, input));
  const jobs: Job[] = [];
  for (const [variant, input] of inputs) {
    // Both copies start on one node, where they can disturb each other. Paths in a command choose the node themselves.
    const node = variant.arguments === undefined ? pick(random, nodes) : undefined;
    for (const canBeBusy of [variant === balanced, false])
      jobs.push(await startJob(rack, variant, input, { node, canBeBusy }));
  }
  const errors = await moveAround({ rack, random, jobs }, drains).catch((error: Error) => [error.message]);
  for (const [job, found] of await Promise.all(jobs.map(async (job) => [job, await job.finish()] as const))) {
    const plain = expected.get(job.variant);
    const heading = `${job.variant.name} (${job.id}) differs after ${movesOf(rack, job)} moves`;
    if (!isDeepStrictEqual(found, plain))
      errors.push(`${heading}\n  plain: ${summaryOf(plain)}\n  job:   ${summaryOf(found)}`);
  }
  return errors;
}

/** Declares a test that compares jobs that move with plain runs. */
export function testAgainstPlainRuns(campaign: Campaign): void {
  const { variants, seed, roundSize, drainsPerRound, movesLeast } = campaign;
  const limit = timeLimit(900 + 60 * variants.length);
  test(`jobs that can move give the results of plain runs, with seed ${seed}`, limit, async (t) => {
    const rack = await startCampaignRack(await campaign.programs());
    t.after(() => rack.dispose());
    const random = seededRandom(seed);
    const failures: string[] = [];
    const waiting = shuffled(random, variants);
    while (waiting.length > 0) {
      const some = waiting.splice(0, roundSize);
      // Each round has its own generator, so that a repeated attempt in one round does not change the next.
      const own = seededRandom(below(random, 2 ** 32));
      await t.test(some.map(({ name }) => name).join("; "), async (round) => {
        const errors = await runRound(rack, own, some, drainsPerRound).catch((error: Error) => [
          error.message,
        ]);
        failures.push(...errors);
        round.diagnostic(`${rack.moves().length} moves so far`);
        assert.ok(errors.length === 0, errors.join("\n"));
      });
      const needsMore = waiting.length === 0 && failures.length === 0 && rack.moves().length < movesLeast;
      if (needsMore) waiting.push(...shuffled(random, variants).slice(0, roundSize));
    }
    const byCause = Map.groupBy(rack.moves(), ({ cause }) => cause);
    for (const [cause, moves] of byCause) t.diagnostic(`${moves.length} moves with the cause "${cause}"`);
    for (const cause of ["request", "drain", "balance"])
      assert.ok(byCause.has(cause), `no move by ${cause}\n${rack.log()}`);
  });
}
