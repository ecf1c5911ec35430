import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { RecordedJob } from "../../../common/job-records.ts";
import { seededRandom } from "../general/seed.ts";
import { scaled } from "../general/time-limit.ts";
import { outcomeOf, summaryOf } from "../jobs/job-outcomes.ts";
import { leaveBackgroundWork } from "./background.ts";
import {
  anyLoss,
  cutPower,
  fillRun,
  loseMessage,
  loseNodeTwice,
  restartAgent,
  stallAgent,
  submitWithoutAgent,
  workWithoutHead,
} from "./faults.ts";
import { judgeRecord, judgeRefusal, judgeReservations, recordsOf } from "./judge.ts";
import {
  allRecords,
  anyOrder,
  finishAll,
  finishSome,
  pick,
  plainOrder,
  type Scene,
  waitForRecords,
  waitOut,
} from "./scene.ts";
import { createSite, type Site } from "./site.ts";
import { hasStarted, type Job, type Order, Work } from "./work.ts";

/** So many younger jobs may start before a large one. The nodes have 10 cores, and need a moment to learn that it waits. */
const mostOvertakes = scaled(60);

/** An attached job waits this long without a node. */
const patienceMs = 60_000;

type Steps = Record<string, (scene: Scene) => Promise<void>>;

/** Each step starts with some jobs that run or wait, and leaves some. */
const quickSteps = {
  "submit jobs": submitJobs,
  "finish jobs": async (scene) => finishSome(scene),
  "submit a list": async (scene) => {
    const ending = pick(scene, ["exited 0", "exited 0", "exited 1"] as const);
    await scene.work.submit({ ...anyOrder(scene), ending, tasks: 3 });
  },
  "kill jobs": killJobs,
  "compete for cores": (scene) =>
    submitLargeJob(scene, { small: { cores: 1 }, capacity: 10, large: { cores: 4 } }),
  "compete for memory": (scene) =>
    submitLargeJob(scene, { small: { memoryMiB: 800 }, capacity: 6, large: { memoryMiB: 1700 } }),
  "restart an agent": (scene) => restartAgent(scene, "SIGTERM"),
  "kill an agent": (scene) => restartAgent(scene, "SIGKILL"),
  "cut a node's power": (scene) => cutPower(scene, pick(scene, scene.site.machines)),
  "work without the head": workWithoutHead,
  "submit without an agent": submitWithoutAgent,
} satisfies Steps;

/** Each of these steps has to outlast a time limit of the product, so a generated plan has it only once. */
const slowSteps = {
  "lose a node twice": (scene) => loseNodeTwice(scene, pick(scene, [0, 0, patienceMs])),
  "lose messages": async (scene) => {
    await loseMessage(scene, { ...anyLoss(scene), lost: "job", isDetached: true });
    await loseMessage(scene, { ...anyLoss(scene), lost: "confirmation" });
  },
  "fill /run": fillRun,
  "stall an agent": stallAgent,
  "leave background work": leaveBackgroundWork,
} satisfies Steps;

const steps = {
  ...quickSteps,
  ...slowSteps,
  "lose a node twice, a minute apart": (scene) => loseNodeTwice(scene, patienceMs),
} satisfies Steps;

export type Step = keyof typeof steps;

/**
 * Runs generated work and faults, and then judges the record of every job. The seed selects the steps, but not their timing.
 * @param plan the number of steps besides the slow ones, or the titles of all, in which case the seed selects only their details
 * @throws Error with the seed and the log after a violation
 */
export async function runJobCampaign(t: TestContext, seed: number, plan: number | Step[]): Promise<void> {
  await runJudged(t, await createSite(t), seed, (scene) =>
    runSteps(scene, typeof plan === "number" ? generatePlan(scene, plan) : plan),
  );
}

export async function runSteps(scene: Scene, titles: readonly Step[]): Promise<void> {
  for (const title of titles) {
    scene.log(title.toUpperCase());
    await steps[title](scene);
    await waitForRecords(scene);
  }
}

/** Starts the site, runs a scenario, lets all jobs end, and judges their records. */
export async function runJudged(
  t: TestContext,
  site: Site,
  seed: number,
  scenario: (scene: Scene) => Promise<void>,
): Promise<void> {
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(`${(performance.now() / 1000).toFixed(1)} ${line}`);
  const scene: Scene = { site, work: new Work(site, log), random: seededRandom(seed), log };
  t.after(() => scene.work.close());
  try {
    await site.start();
    await scenario(scene);
    await finishAll(scene);
    const outcomes = Map.groupBy(await judgeRecords(scene), outcomeOf);
    t.diagnostic([...outcomes].map(([outcome, jobs]) => `${outcome}: ${jobs.length}`).join(", "));
  } catch (cause) {
    const { stdout } = await site.run("n1", site.users[0], ["sh", "-c", "mps --all; mexec --why"]);
    const report = [`seed ${seed}: ${cause.message}`, ...lines.slice(-120), stdout, ...site.evidence()];
    throw new Error(report.join("\n"), { cause });
  }
}

function generatePlan(scene: Scene, length: number): Step[] {
  const choices = [...Object.keys(quickSteps), "submit jobs", "submit jobs"];
  const titles = Array.from({ length }, () => pick(scene, choices));
  for (const title of Object.keys(slowSteps))
    titles.splice(Math.floor(scene.random() * (titles.length + 1)), 0, title);
  return titles as Step[];
}

async function submitJobs(scene: Scene): Promise<void> {
  for (let count = 0; count < 6; count++) await scene.work.submit(anyOrder(scene));
}

/** Kills the oldest and the youngest job, which often waits. A job that a fault may have ended can still have an open record. */
async function killJobs(scene: Scene): Promise<void> {
  const { site, work, log } = scene;
  const [records, home] = [await allRecords(scene), pick(scene, site.homes)];
  const jobs = work.jobs.filter(
    (job) =>
      recordsOf(job, records)[0].state !== "ended" &&
      job.tasks === undefined &&
      job.ending !== "timeout" &&
      job.faults.every(({ kind }) => job.isDetached && kind !== "power"),
  );
  for (const job of new Set([...jobs.slice(0, 1), ...jobs.slice(-1)])) {
    log(`${job.user.name}@${home}: mkill ${job.name}`);
    const { failed, stderr } = await site.run(home, job.user, ["mkill", recordsOf(job, records)[0].id]);
    assert.ok(!failed, stderr);
    job.wasKilled = true;
    await waitForRecords(scene);
  }
}

/** The nodes can hold `capacity` small jobs. */
type Contest = { small: Partial<Order>; capacity: number; large: Partial<Order> };

/** Keeps the nodes full of small jobs, of which only one ends at a time, until a large job has started. */
async function submitLargeJob(scene: Scene, { small, capacity, large: size }: Contest): Promise<void> {
  const { work } = scene;
  await finishAll(scene);
  for (let count = 0; count < capacity + 2; count++)
    await work.submit({ ...plainOrder(scene), isDetached: false, ...small });
  await waitOut(scene, () =>
    work.atGates().length < capacity ? ["jobs wait although a node has free capacity"] : [],
  );
  const plain = await work.submit(plainOrder(scene));
  const large = await work.submit({ ...plainOrder(scene), ...size });
  await waitOut(scene, () => (hasStarted(plain) ? [] : [`${plain.name} has declared nothing, but waits`]));
  // The length of the stream varies, so it has its own generator.
  const stream = { ...scene, random: seededRandom(scene.random() * 2 ** 32) };
  const younger: Job[] = [];
  while (!hasStarted(large)) {
    const [record] = recordsOf(large, await allRecords(scene));
    const mayStart = record?.state !== "ended" && younger.length < 2 * mostOvertakes;
    assert.ok(mayStart, `${large.name} does not start: ${JSON.stringify([record, large.client])}`);
    assert.ok(younger.filter(hasStarted).length <= mostOvertakes, `small jobs starve ${large.name}`);
    for (const running of work.atGates().slice(0, 1)) work.open(running);
    younger.push(await work.submit({ ...plainOrder(stream), ...small }));
    // The pause lets a waiting job take the free place. If it is too short, the large job only starts more easily.
    await sleep(200);
    judgeReservations(work);
  }
  await finishAll(scene);
}

/** Judges all records, and compares the API's with those that each user sees on some machine. */
async function judgeRecords(scene: Scene): Promise<RecordedJob[]> {
  const { site, work } = scene;
  const records = await allRecords(scene);
  const errors = work.jobs.flatMap((job) => {
    const own = recordsOf(job, records);
    try {
      assert.equal(own.length, 1, "it must have one record");
      judgeRecord(job, own[0]);
      return [];
    } catch (error) {
      return [
        `${job.name}: ${error.message}`,
        JSON.stringify({ own, faults: job.faults, client: job.client }),
      ];
    }
  });
  assert.ok(errors.length === 0, errors.join("\n"));
  for (const job of work.refused) judgeRefusal(job, recordsOf(job, records));
  const known = [...work.jobs, ...work.refused].flatMap((job) => recordsOf(job, records));
  assert.equal(records.length, known.length, "some records belong to no job");
  assert.equal(new Set(records.map(({ id }) => id)).size, records.length, "an ID was used twice");
  for (const user of site.users) {
    const { stdout } = await site.run(pick(scene, site.homes), user, ["mps", "--ended", "--json"]);
    assert.deepEqual(summaryOf(JSON.parse(stdout)), summaryOf(records.filter(({ uid }) => uid === user.uid)));
  }
  return records;
}
