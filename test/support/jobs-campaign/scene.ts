import type { RecordedJob } from "../../../common/job-records.ts";
import type { Random } from "../general/seed.ts";
import { until } from "../general/until.ts";
import { recordsOfUser } from "../jobs/job-outcomes.ts";
import { judgeReservations, recordsOf } from "./judge.ts";
import { headName, type Site } from "./site.ts";
import { has, hasFinished, hasStarted, type Job, type Order, type Work } from "./work.ts";

export type Scene = { site: Site; work: Work; random: Random; log: (line: string) => void };

export const pick = <T>({ random }: Scene, choices: readonly T[]): T =>
  choices[Math.floor(random() * choices.length)];

/** Polls until nothing is pending, and judges the reservations each time. */
export async function waitOut({ work }: Scene, pending: () => string[] | Promise<string[]>): Promise<void> {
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

export async function allRecords({ site }: Scene): Promise<RecordedJob[]> {
  return (await Promise.all(site.users.map(({ name }) => recordsOfUser(site.socket, name)))).flat();
}

/** Waits until the head knows what the jobs' files show. A node has no disk, so it can lose what it has not reported. */
export function waitForRecords(scene: Scene): Promise<void> {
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

export function plainOrder(scene: Scene): Order {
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

export function anyOrder(scene: Scene): Order {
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

/** Chooses by the job's number, so that the seed's later numbers do not depend on which jobs run. */
export function finishSome(scene: Scene): void {
  const parity = pick(scene, [0, 1]);
  for (const running of scene.work.atGates())
    if (scene.work.jobs.indexOf(running.part.job) % 2 === parity) scene.work.open(running);
}

/** Opens each gate when its job has reached it. A job that never starts makes this fail. */
export function finishAll(scene: Scene): Promise<void> {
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

/** Waits until each job has reached its gate. */
export function waitForGates(scene: Scene, jobs: readonly Job[]): Promise<void> {
  return waitOut(scene, () =>
    jobs.filter(({ parts }) => !has(parts[0], "ready")).map(({ name }) => `${name} does not start`),
  );
}

/** Opens the gate of each job when it gets there, and waits until all have passed. */
export function finish(scene: Scene, jobs: readonly Job[]): Promise<void> {
  const { work } = scene;
  return waitOut(scene, () => {
    for (const running of work.atGates()) if (jobs.includes(running.part.job)) work.open(running);
    return jobs.filter((job) => !hasFinished(job)).map(({ name }) => `${name} does not finish`);
  });
}
