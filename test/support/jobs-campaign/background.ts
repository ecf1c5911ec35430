import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { recordsOf } from "./judge.ts";
import { allRecords, finish, finishAll, pick, plainOrder, type Scene, waitOut } from "./scene.ts";
import { has, helperFate, type Job, type Order } from "./work.ts";

/** This exceeds the 5 s for which a node tolerates the background work of an attached job. */
const lingerMs = 6500;

/** Jobs end while a process that they have started still works. Its fate depends only on the kind of the job, also across a restart of the agent. */
export async function leaveBackgroundWork(scene: Scene): Promise<void> {
  const { site, work, log } = scene;
  const machine = pick(scene, site.machines);
  const elsewhere = site.homes.filter((home) => home !== machine.name);
  const killsAgent = pick(scene, [true, false]);
  const order = (leaves: Order["leaves"], home: string, isDetached: boolean): Order => ({
    ...plainOrder(scene),
    nodes: machine.name,
    leaves,
    home,
    isDetached,
  });
  await finishAll(scene);
  const jobs: Job[] = [];
  for (const each of [
    order("work", machine.name, pick(scene, [true, false])),
    order("daemon", machine.name, pick(scene, [true, false])),
    {
      ...order("work", pick(scene, elsewhere), true),
      ending: pick(scene, ["exited 0", "exited 3"] as const),
    },
    order("work", pick(scene, elsewhere), false),
    order("daemon", pick(scene, elsewhere), true),
    order("daemon", pick(scene, elsewhere), false),
  ])
    jobs.push(await work.submit(each));
  await finish(scene, jobs);
  await sleep(lingerMs);

  const stateOf = async (job: Job) => recordsOf(job, await allRecords(scene))[0]?.state;
  const lasting = jobs.filter((job) => helperFate(job) === "is awaited");
  const ending = jobs.filter((job) => !lasting.includes(job));
  await waitOut(scene, async () => {
    const states = await Promise.all(ending.map(stateOf));
    return ending.flatMap(({ name }, at) => (states[at] === "ended" ? [] : [`${name} is ${states[at]}`]));
  });
  if (killsAgent) {
    log(`fault: agent of ${machine.name}`);
    await machine.restartAgent("SIGKILL");
    await site.connected();
  }
  for (const job of lasting)
    assert.equal(await stateOf(job), "running", `${job.name} must last as long as its background work`);

  const spared = jobs.filter((job) => helperFate(job) !== "is killed");
  const helpers = (): string[] => work.helpers().map(({ name }) => name);
  await waitOut(scene, () =>
    jobs
      .filter((job) => helpers().includes(job.name) !== spared.includes(job))
      .map((job) => `${job.name} has the wrong processes: its helper ${helperFate(job)}`),
  );
  for (const job of spared) work.releaseHelper(job);
  await waitOut(scene, () =>
    spared.filter(({ parts }) => !has(parts[0], "result")).map(({ name }) => `${name} has no result`),
  );
  await finishAll(scene);
}
