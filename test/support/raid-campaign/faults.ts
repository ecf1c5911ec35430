import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../general/seed.ts";
import type { GuestDisk, StorageGuest } from "../storage/storage-guest.ts";
import type { Judge } from "./judge.ts";
import type { RaidNode, Shape } from "./raid-node.ts";
import type { SyncedData } from "./synced-data.ts";

export type Scene = {
  shape: Shape;
  guest: StorageGuest;
  node: RaidNode;
  data: SyncedData;
  judge: Judge;
  random: Random;
  /** The disks that were pulled and can return. */
  pulled: GuestDisk[];
  /** Logs and counts a fault. */
  record: (kind: string, detail?: string) => void;
};

/** A step with weight 0 is not possible now. Each step leaves a node that must work. */
type Step = { weight: (scene: Scene, isSyncing: boolean) => number; run: (scene: Scene) => Promise<unknown> };

const pick = <T>(random: Random, items: readonly T[]): T => items[Math.floor(random() * items.length)];

export const dispensable = ({ guest, judge }: Scene): GuestDisk[] =>
  [...guest.attached].filter((disk) => judge.survives([disk]));

export async function pullDisk(scene: Scene, disk = pick(scene.random, dispensable(scene))): Promise<void> {
  scene.record("pulled disk", disk.serial);
  scene.judge.slots.delete(disk.serial);
  scene.pulled.push(disk);
  await scene.guest.pull(disk);
}

/** Cuts the power while `work` runs, which makes it reject. */
async function cutDuring({ guest }: Scene, delayMs: number, work: () => Promise<unknown>): Promise<void> {
  const interrupted = work().catch(() => {});
  await sleep(delayMs);
  await guest.cutPower();
  await interrupted;
}

/** Follows the report's advice until the data is back or no advice is left. */
async function recover({ node, data }: Scene): Promise<void> {
  await node.runAgent();
  for (let round = 0; round < 4; round++) {
    if ((await data.read()).unreadable === 0 && (await data.write(1))) return;
    if (!(await node.followAdvice())) return;
  }
}

async function cutPower(scene: Scene): Promise<void> {
  const { node, data, judge, random, shape } = scene;
  const { action } = await node.array();
  const [writes, losesDisk, cutsTwice] = [random() < 0.7, random() < 0.25, random() < 0.2];
  scene.record("power cut", `md action ${action}${writes ? ", during writes" : ""}`);
  await cutDuring(scene, 100 + random() * 400, async () => {
    if (writes) for (;;) await data.write(8);
  });
  if (losesDisk && dispensable(scene).length > 0) await pullDisk(scene);
  if (cutsTwice) {
    scene.record("power cut", "during the storage setup");
    await node.powerOn();
    await cutDuring(scene, 500 + random() * 2000, () => node.setup());
  }
  await node.boot();
  // md starts a dirty, degraded parity array only by force. Every other array must start without help.
  if (judge.isDegraded && [5, 6].includes(shape.level)) await recover(scene);
}

/** A disk stays in its bay, but md drops it as it does after a write error. */
async function failMember(scene: Scene): Promise<void> {
  const { guest, judge, random } = scene;
  const disk = pick(
    random,
    dispensable(scene).filter(({ serial }) => judge.slots.has(serial)),
  );
  scene.record("failed member", disk.serial);
  judge.slots.delete(disk.serial);
  await guest.sh(`mdadm /dev/md/safe --fail /dev/${await guest.nameOf(disk)}1`);
}

async function returnDisk({ guest, pulled, random, record }: Scene): Promise<void> {
  const [disk] = pulled.splice(Math.floor(random() * pulled.length), 1);
  record("returned disk", disk.serial);
  await guest.plug(disk);
}

async function replaceDisk(scene: Scene): Promise<void> {
  const { node, random, record } = scene;
  const [used, cuts] = [random() < 0.4, random() < 0.25];
  const disk = await node.addDisk({ used });
  record("replacement", `${disk.serial}, ${used ? "used" : "blank"}`);
  if (used) return node.reboot([disk]).then(() => recover(scene));
  if (!cuts) return;
  record("power cut", "while the disk is added");
  await cutDuring(scene, 500 + random() * 3000, () => node.setup());
  await node.boot();
  await recover(scene);
}

/** More disks drop out than the level allows, and return intact. */
async function outage(scene: Scene): Promise<void> {
  const { guest, node, data, judge, random, record } = scene;
  const lost: GuestDisk[] = [];
  while (judge.survives(lost)) lost.push(pick(random, [...guest.attached.difference(new Set(lost))]));
  record("outage", lost.map(({ serial }) => serial).join(" "));
  await guest.pull(...lost);
  if (random() < 0.7) await data.write(4);
  await judge.expectFailed();
  const cuts = random() < 0.4;
  if (cuts) {
    record("power cut", "during the outage");
    await guest.cutPower();
  }
  await guest.plug(...lost);
  if (scene.pulled.length > 0 && random() < 0.5) await returnDisk(scene);
  if (cuts) await node.boot();
  await recover(scene);
  // mdadm takes back only as many members as it needs to start the array.
  for (const { serial } of lost) judge.slots.delete(serial);
}

async function changeSettings(scene: Scene): Promise<void> {
  const { node, random, record, shape } = scene;
  const { arrays, filesystems } = node.config;
  const [name, settings, key, value] = pick(random, [
    ["a mistyped mount option", filesystems["/data"], "options", ["noatme"]],
    ["another file system", filesystems["/data"], "type", "xfs"],
    ["another level", arrays.safe, "level", shape.level === 1 ? 5 : 1],
    ["a selector that matches no disk", node.config.disks.all, "bus", "nvme"],
    ["no file system", node.config, "filesystems", {}],
  ]);
  record("changed settings", `${name}, for one boot`);
  const before = settings[key];
  settings[key] = value;
  await node.reboot();
  settings[key] = before;
  await node.reboot();
  await recover(scene);
}

async function grow({ node, record }: Scene): Promise<void> {
  record("changed settings", "one more disk");
  await node.shutDown();
  node.config.disks.all.count += 1;
  node.isGrowing = true;
  await node.addDisk();
  await node.boot();
}

async function sync({ node, random }: Scene): Promise<void> {
  const fraction = random() < 0.4 ? 0.1 + random() * 0.4 : undefined;
  node.log(fraction === undefined ? "the sync finishes" : "the sync advances");
  await node.sync(fraction);
}

async function scrub({ node, record }: Scene): Promise<void> {
  record("scrub");
  await node.scrub();
}

/** Follows all advice, and adds blank disks until the array has its full redundancy. */
export async function repair({ node, judge }: Scene): Promise<void> {
  node.log("the administrator repairs the array");
  for (let round = 0; ; round++) {
    await node.sync();
    await judge.expectWorking();
    if (!judge.isDegraded) return;
    assert.ok(round < 6, "neither the advice nor blank disks restore the redundancy");
    if (!(await node.followAdvice())) await node.addDisk();
  }
}

const canFail = (scene: Scene): boolean =>
  dispensable(scene).some(({ serial }) => scene.judge.slots.has(serial));

const canGrow = ({ shape, node, judge }: Scene): boolean =>
  shape.level !== 10 && !judge.isDegraded && node.config.disks.all.count === shape.devices;

export const steps: Step[] = [
  { run: cutPower, weight: (_, isSyncing) => (isSyncing ? 6 : 2) },
  { run: pullDisk, weight: (scene) => (dispensable(scene).length > 0 ? 3 : 0) },
  { run: failMember, weight: (scene) => (canFail(scene) ? 1 : 0) },
  { run: returnDisk, weight: ({ pulled }) => (pulled.length > 0 ? 2 : 0) },
  { run: replaceDisk, weight: ({ judge }, isSyncing) => (judge.isDegraded && !isSyncing ? 4 : 0) },
  { run: outage, weight: () => 1.5 },
  { run: changeSettings, weight: () => 0.7 },
  { run: grow, weight: (scene, isSyncing) => (canGrow(scene) && !isSyncing ? 1 : 0) },
  { run: scrub, weight: ({ judge }, isSyncing) => (isSyncing ? 0 : judge.isDegraded ? 1 : 4) },
  { run: sync, weight: (_, isSyncing) => (isSyncing ? 6 : 0) },
  { run: ({ node }) => node.followAdvice(), weight: ({ judge }) => (judge.isDegraded ? 3 : 1) },
];
