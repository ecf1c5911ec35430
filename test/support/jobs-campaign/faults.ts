import { setTimeout as sleep } from "node:timers/promises";
import { scaled } from "../general/time-limit.ts";
import { recordsOf, slackMs } from "./judge.ts";
import type { Machine } from "./machine.ts";
import {
  allRecords,
  anyOrder,
  finish,
  finishAll,
  finishSome,
  pick,
  plainOrder,
  type Scene,
  waitForGates,
  waitForRecords,
  waitOut,
} from "./scene.ts";
import { headName } from "./site.ts";
import { type Fault, hasStarted, type Job, type Order } from "./work.ts";

/** The other machines give up a silent node after 5 s. */
const outageMs = 8000;

/** Notes a fault for all jobs that it can affect. */
export async function noteFault(scene: Scene, kind: Fault["kind"], machine: string): Promise<void> {
  scene.log(`fault: ${kind} of ${machine}`);
  const records = await allRecords(scene);
  for (const job of scene.work.jobs) {
    const { state } = recordsOf(job, records)[0];
    if (state !== "ended")
      job.faults.push({ kind, machine, hadStarted: state === "running" && hasStarted(job) });
  }
}

export async function restartAgent(scene: Scene, signal: NodeJS.Signals): Promise<void> {
  const machine = pick(scene, scene.site.machines);
  await noteFault(scene, "agent", machine.name);
  const restarted = machine.restartAgent(signal);
  finishSome(scene);
  await restarted;
  await scene.site.connected();
}

export async function cutPower(scene: Scene, machine: Machine): Promise<void> {
  await noteFault(scene, "power", machine.name);
  await machine.powerOff();
  await machine.powerOn();
  await scene.site.connected();
}

/** Jobs start and end on the nodes while the head is away. */
export async function workWithoutHead(scene: Scene): Promise<void> {
  const { site, work } = scene;
  await noteFault(scene, "head", headName);
  await site.stopHead(pick(scene, ["SIGTERM", "SIGKILL"] as const));
  finishSome(scene);
  const onNodes = { ...scene, site: { ...site, homes: site.machines.map(({ name }) => name) } };
  await finish(scene, [await work.submit(plainOrder(onNodes))]);
  await work.submit(anyOrder(onNodes));
  await site.startHead();
  await site.connected();
}

/** Returns an order for all cores of a machine, from another one. */
function wholeMachine(scene: Scene, { name, cores }: Machine): Order {
  const home = pick(
    scene,
    scene.site.homes.filter((each) => each !== name),
  );
  return { ...plainOrder(scene), home, nodes: name, cores, isDetached: true };
}

/** Starts a job that holds all cores of a machine. */
export async function occupy(scene: Scene, machine: Machine): Promise<Job> {
  const holder = await scene.work.submit(wholeMachine(scene, machine));
  await waitForGates(scene, [holder]);
  return holder;
}

/** The only node of a queue is away twice, without its agent or its link. That is no reason to lose any job of the queue. */
export async function loseNodeTwice(scene: Scene, pauseMs: number): Promise<void> {
  const { site, work, log } = scene;
  const machine = pick(scene, site.machines);
  await finishAll(scene);
  await occupy(scene, machine);
  for (const isDetached of [true, true, false])
    await work.submit({ ...wholeMachine(scene, machine), isDetached });
  await waitForRecords(scene);
  for (const waitMs of [0, pauseMs]) {
    await sleep(waitMs);
    const part = pick(scene, ["agent", "link"]);
    log(`fault: ${machine.name} is without its ${part}`);
    const restore = await (part === "agent" ? machine.stopAgent() : machine.unplug());
    await sleep(outageMs);
    await restore();
    await site.connected();
  }
  await finishAll(scene);
}

/** Users detach jobs on a machine whose agent is away. Each is refused, or has a record like any other. */
export async function submitWithoutAgent(scene: Scene): Promise<void> {
  const { site, work } = scene;
  const machine = pick(scene, site.machines);
  await noteFault(scene, "agent", machine.name);
  const restore = await machine.stopAgent();
  const order = (): Order => ({
    ...plainOrder(scene),
    home: machine.name,
    nodes: undefined,
    isDetached: true,
  });
  const submitted = Promise.all([order(), order()].map((each) => work.offer(each)));
  await sleep(2000);
  await restore();
  await submitted;
  await site.connected();
}

/** `killed` is the machine whose agent is killed while the link is down. */
type Loss = Pick<Order, "home" | "isDetached"> & {
  target: Machine;
  lost: "job" | "confirmation";
  endsMeanwhile: boolean;
  killed?: Machine;
};

export function anyLoss(scene: Scene): Omit<Loss, "lost"> {
  const [n1, n2, n3] = scene.site.machines;
  const target = pick(scene, [n1, n2]);
  return {
    target,
    home: pick(scene, [n3.name, n3.name, headName]),
    isDetached: pick(scene, [true, true, true, false]),
    endsMeanwhile: pick(scene, [true, false]),
    killed: pick(scene, [undefined, target, n3]),
  };
}

/** The link of n1 or n2 fails just when a waiting job is sent over it. Meanwhile, the other one becomes free for the job. */
export async function loseMessage(scene: Scene, loss: Loss): Promise<void> {
  const { site, work, log } = scene;
  const { target, home, isDetached, lost, endsMeanwhile, killed } = loss;
  const other = site.machines.find((machine) => machine !== target);
  await finishAll(scene);
  const holders = [await occupy(scene, target), await occupy(scene, other)];
  const job = await work.submit({
    ...wholeMachine(scene, target),
    home,
    isDetached,
    nodes: "n[1-2]",
    isLarge: true,
  });
  await waitForRecords(scene);
  // An attached job ends with its link, but must not run twice either.
  await noteFault(scene, "link", target.name);
  log(`fault: ${target.name} loses the ${lost}`);
  const trap = await target.failLinkAtLargePacket(lost === "job" ? "both" : "outgoing");
  await finish(scene, [holders[0]]);
  await waitOut(scene, async () => ((await trap.hasSprung()) ? [] : [`${job.name} is not sent`]));
  await finish(scene, [holders[1]]);
  if (endsMeanwhile && lost === "confirmation") await finish(scene, [job]);
  if (killed !== undefined) {
    await noteFault(scene, "agent", killed.name);
    await killed.restartAgent("SIGKILL");
  }
  await sleep(outageMs);
  await trap.remove();
  await site.connected();
  await finishAll(scene);
}

/** A machine cannot save its jobs, and then its agent is killed. It must refuse a job, or else run it or record why not. */
export async function fillRun(scene: Scene): Promise<void> {
  const { site, work } = scene;
  const [machine, isFreedFirst] = [pick(scene, site.machines), pick(scene, [true, false])];
  await finishAll(scene);
  await occupy(scene, machine);
  await waitForRecords(scene);
  scene.log(`fault: /run of ${machine.name} is full`);
  const free = await machine.fillRun();
  const waiting = (): Order => ({ ...wholeMachine(scene, machine), home: machine.name });
  const arriving = (): Order => ({ ...wholeMachine(scene, machine), cores: undefined });
  // The first jobs can still fit in the last page of a file.
  for (const order of [waiting, waiting, arriving, waiting, waiting, waiting, arriving, waiting]) {
    const job = await work.offer(order());
    job?.faults.push({ kind: "space", machine: machine.name, hadStarted: false });
  }
  if (isFreedFirst) await free();
  await machine.restartAgent("SIGKILL");
  if (!isFreedFirst) await sleep(2000).then(free);
  await site.connected();
  await finishAll(scene);
}

/** An agent stands still while some jobs end before their time limits, and one reaches its limit. That changes no result. */
export async function stallAgent(scene: Scene): Promise<void> {
  const { site, work, log } = scene;
  const machine = pick(scene, site.machines);
  const [here, there] = [machine.name, site.machines.find((each) => each !== machine).name];
  const timeoutSeconds = scaled(10);
  const order = (home: string, nodes: string, isDetached: boolean): Order => ({
    ...plainOrder(scene),
    ending: pick(scene, ["exited 0", "exited 3"] as const),
    home,
    nodes,
    isDetached,
    timeoutSeconds,
  });
  await finishAll(scene);
  const orders: Order[] = [
    { ...order(there, here, true), ending: "timeout" },
    order(there, here, true),
    order(there, here, false),
    order(here, there, false),
    order(here, here, pick(scene, [true, false])),
  ];
  const [endless, ...punctual] = await Promise.all(orders.map((each) => work.submit(each)));
  await waitForGates(scene, [endless, ...punctual]);
  log(`fault: the agent of ${machine.name} stalls`);
  machine.signalAgent("SIGSTOP");
  try {
    await finish(scene, punctual);
    await sleep(Math.max(timeoutSeconds * 1000, slackMs) + 1000);
    await waitOut(scene, () => work.running().map(({ part }) => `${part.name} exceeds its time limit`));
  } finally {
    machine.signalAgent("SIGCONT");
  }
  await site.connected();
  await finishAll(scene);
}
