import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClusterRack, createClusterRack } from "../support/cluster/cluster-rack.ts";
import { until } from "../support/general/until.ts";
import { sleepsOf } from "../support/general/wake-ups.ts";

/** Three agents that take no remote jobs, as on Slurm nodes. Needs root and a C compiler. */
let cluster: ClusterRack;
const ids = [1, 2, 3];

before(async () => {
  cluster = await createClusterRack(ids.length, { guests: false });
  for (const id of ids) cluster.start(id);
  for (const id of ids) await cluster.knows(id, "1:alive 2:alive 3:alive");
});

after(() => cluster.dispose());

/** Returns how often the main thread of an agent wakes in a second. Other threads compile code at any time in the first minutes. */
async function wakeUpRate(id: number): Promise<number> {
  const [pid = Number.NaN] = cluster.processes(process.execPath, id);
  const count = (): number =>
    [...sleepsOf(pid)].find(([name]) => name.endsWith(`/${pid}`))?.[1] ?? Number.NaN;
  const [first, startedMs] = [count(), performance.now()];
  await sleep(4000);
  return ((count() - first) * 1000) / (performance.now() - startedMs);
}

const rests = (id: number): Promise<void> =>
  until(`member ${id} rests`, async () => (await wakeUpRate(id)) < 2);

it("idle agents wake less than twice a second, and hold no connections", async () => {
  for (const id of ids) await rests(id);
  const { stdout } = await cluster.rack.exec(cluster.rack.client("n001"), [
    "ss",
    "-Htn",
    "state",
    "established",
  ]);
  assert.equal(stdout, "");
});

it("resting agents detect a dead member, and its return", async () => {
  await cluster.end(3);
  for (const id of [1, 2]) await cluster.knows(id, "1:alive 2:alive 3:dead");
  await rests(1);
  cluster.start(3);
  for (const id of ids) await cluster.knows(id, "1:alive 2:alive 3:alive");
});

it("a node that is unblocked resumes the usual pace, and runs the job of a resting node", async () => {
  await rests(2);
  cluster.change(2, { guests: true });
  await until("member 2 is awake", async () => (await wakeUpRate(2)) > 3);
  const { stdout, stderr } = await cluster.run(1, "mexec", ["-n", "n002", "echo", "done"]);
  assert.equal(stdout, "done", stderr);
});
