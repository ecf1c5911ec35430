import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { RecordedJob } from "../../../common/job-records.ts";
import { type Random, seededRandom } from "../general/seed.ts";
import { scaled } from "../general/time-limit.ts";
import { until } from "../general/until.ts";
import { outcomeOf, recordsOfUser, summaryOf } from "../jobs/job-outcomes.ts";
import { judgeRecord, judgeReservations, recordsOf } from "./judge.ts";
import { createSite, headName, type Site } from "./site.ts";
import { type Fault, hasFinished, hasStarted, type Job, type Order, Work } from "./work.ts";

type Scene = { site: Site; work: Work; random: Random; log: (line: string) => void };

/** So many younger jobs may start before a large one. The nodes have 10 cores, and need a moment to learn that it waits. */
const mostOvertakes = scaled(60);

const pick = <T>({ random }: Scene, choices: readonly T[]): T =>
  choices[Math.floor(random() * choices.length)];

/** Each step starts with some jobs that run or wait, and leaves some. */
const steps = {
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
  "cut a node's power": cutPower,
  "work without the head": workWithoutHead,
} satisfies Record<string, (scene: Scene) => Promise<void>>;

export type Step = keyof typeof steps;

/**
 * Runs generated work and faults, and then judges the record of every job. The seed selects the steps, but not their timing.
 * @param plan the number of steps, or their titles, in which case the seed selects only their details
 * @throws Error with the seed and the log after a violation
 */
export async function runJobCampaign(t: TestContext, seed: number, plan: number | Step[]): Promise<void> {
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(`${(performance.now() / 1000).toFixed(1)} ${line}`);
  const site = await createSite(t);
  const scene: Scene = { site, work: new Work(site, log), random: seededRandom(seed), log };
  t.after(() => scene.work.close());
  const choices = [...Object.keys(steps), "submit jobs", "submit jobs"] as Step[];
  const titles = typeof plan === "number" ? Array.from({ length: plan }, () => pick(scene, choices)) : plan;
  try {
    await site.start();
    for (const title of titles) {
      log(title.toUpperCase());
      await steps[title](scene);
      await waitForRecords(scene);
    }
    await finishAll(scene);
    const outcomes = Map.groupBy(await judgeRecords(scene), outcomeOf);
    t.diagnostic([...outcomes].map(([outcome, jobs]) => `${outcome}: ${jobs.length}`).join(", "));
  } catch (cause) {
    const { stdout } = await site.run("n1", site.users[0], ["sh", "-c", "mps --all; mexec --why"]);
    const report = [`seed ${seed}: ${cause.message}`, ...lines.slice(-120), stdout, ...site.evidence()];
    throw new Error(report.join("\n"), { cause });
  }
}

/** Polls until nothing is pending, and judges the reservations each time. */
async function waitOut({ work }: Scene, pending: () => string[] | Promise<string[]>): Promise<void> {
  let lines: string[] = [];
  const isDone = async (): Promise<boolean> => {
    lines = [];
    judgeReservations(work);
    lines = await pending();
    return lines.length === 0;
  };
  await until("the cluster", isDone).catch((cause) => {
    throw new Error([cause.message, ...lines].join("\n"), { cause });
  });
}

async function allRecords({ site }: Scene): Promise<RecordedJob[]> {
  return (await Promise.all(site.users.map(({ name }) => recordsOfUser(site.socket, name)))).flat();
}

/** Waits until the head knows what the jobs' files show. A node has no disk, so it can lose what it has not reported. */
function waitForRecords(scene: Scene): Promise<void> {
  return waitOut(scene, async () => {
    const records = await allRecords(scene);
    return scene.work.jobs.flatMap((job) => {
      const state = recordsOf(job, records)[0]?.state;
      const isOver =
        job.wasKilled || hasFinished(job) || job.parts.every((part) => part.openedAtMs !== undefined);
      const isBehind = isOver
        ? state !== "ended"
        : state === undefined || (state === "waiting" && hasStarted(job));
      return isBehind ? [`the record of ${job.name} is ${state ?? "missing"}`] : [];
    });
  });
}

function plainOrder(scene: Scene): Order {
  const home = pick(scene, scene.site.homes);
  return {
    user: pick(scene, scene.site.users),
    home,
    isDetached: scene.random() < 0.6,
    ending: "exited 0",
    ballastBytes: 1,
    // The head has the cores and the memory of the host, which vary.
    nodes: home === headName ? "all" : undefined,
  };
}

function anyOrder(scene: Scene): Order {
  const order = plainOrder(scene);
  return {
    ...order,
    ending: pick(scene, ["exited 0", "exited 0", "exited 3", "signalled 9", "timeout"] as const),
    ballastBytes: pick(scene, [1, 1, 1, 30_000_000]),
    nodes: pick(scene, [order.nodes, order.nodes, "n1", "n2"]),
    cores: pick(scene, [undefined, undefined, 1, 2, 3, 4]),
    memoryMiB: pick(scene, [undefined, undefined, 575, 1150]),
  };
}

async function submitJobs(scene: Scene): Promise<void> {
  for (let count = 0; count < 6; count++) await scene.work.submit(anyOrder(scene));
}

/** Chooses by the job's number, so that the seed's later numbers do not depend on which jobs run. */
function finishSome(scene: Scene): void {
  const parity = pick(scene, [0, 1]);
  for (const running of scene.work.atGates())
    if (scene.work.jobs.indexOf(running.part.job) % 2 === parity) scene.work.open(running);
}

/** Opens each gate when its job has reached it. A job that never starts makes this fail. */
function finishAll(scene: Scene): Promise<void> {
  const { work } = scene;
  return waitOut(scene, async () => {
    for (const running of work.atGates()) work.open(running);
    const records = work.jobs.length === 0 ? [] : await allRecords(scene);
    return [
      ...work.jobs.flatMap((job) => {
        const state = recordsOf(job, records)[0]?.state;
        if (state !== "ended") return [`the record of ${job.name} is ${state ?? "missing"}`];
        return job.client === undefined ? [`the mexec of ${job.name} still runs`] : [];
      }),
      ...work.running().map(({ part, machine }) => `${part.name} still runs on ${machine.name}`),
    ];
  });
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

/** Notes a fault for all jobs that it can affect. */
async function noteFault(scene: Scene, kind: Fault["kind"], machine: string): Promise<void> {
  scene.log(`fault: ${kind} of ${machine}`);
  const records = await allRecords(scene);
  for (const job of scene.work.jobs) {
    const { state } = recordsOf(job, records)[0];
    if (state !== "ended")
      job.faults.push({ kind, machine, hadStarted: state === "running" && hasStarted(job) });
  }
}

async function restartAgent(scene: Scene, signal: NodeJS.Signals): Promise<void> {
  const machine = pick(scene, scene.site.machines);
  await noteFault(scene, "agent", machine.name);
  const restarted = machine.restartAgent(signal);
  finishSome(scene);
  await restarted;
  await scene.site.connected();
}

async function cutPower(scene: Scene): Promise<void> {
  const machine = pick(scene, scene.site.machines);
  await noteFault(scene, "power", machine.name);
  await machine.powerOff();
  await machine.powerOn();
  await scene.site.connected();
}

/** Jobs start and end on the nodes while the head is away. */
async function workWithoutHead(scene: Scene): Promise<void> {
  const { site, work } = scene;
  await noteFault(scene, "head", headName);
  await site.stopHead(pick(scene, ["SIGTERM", "SIGKILL"] as const));
  finishSome(scene);
  const onNodes = { ...scene, site: { ...site, homes: site.machines.map(({ name }) => name) } };
  const job = await work.submit(plainOrder(onNodes));
  await waitOut(scene, () => {
    for (const running of work.atGates()) if (running.part.job === job) work.open(running);
    return hasFinished(job) ? [] : [`${job.name} does not run without the head`];
  });
  await work.submit(anyOrder(onNodes));
  await site.startHead();
  await site.connected();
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
  assert.equal(records.length, work.jobs.length, "some records belong to no job");
  assert.equal(new Set(records.map(({ id }) => id)).size, records.length, "an ID was used twice");
  for (const user of site.users) {
    const { stdout } = await site.run(pick(scene, site.homes), user, ["mps", "--ended", "--json"]);
    assert.deepEqual(summaryOf(JSON.parse(stdout)), summaryOf(records.filter(({ uid }) => uid === user.uid)));
  }
  return records;
}
