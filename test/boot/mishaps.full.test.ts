/** Three nodes run jobs and suffer 30 mishaps in a seeded order. A mishap does not wait for the other nodes to recover. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { incidentText } from "../../common/incidents.ts";
import { bootLab, eventually, expectSuccess, imageStore } from "../support/lab/boot-lab.ts";
import { labJobs } from "../support/lab/lab-jobs.ts";
import { seededRandom, testSeed } from "../support/general/seed.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { type Mishap, mishapsOf, useSettableClock } from "./mishaps/mishaps.ts";

const rack = bootLab();
const { lab, provision, nodeOf, why } = rack;
const jobs = labJobs(rack);
const nodes = ["n001", "n002", "n003"];
const scratch = mkdtempSync(join(tmpdir(), "mishaps-"));
const kinds = mishapsOf(rack, useSettableClock(join(scratch, "clock")));

after(async () => {
  await lab("down");
  rmSync(scratch, { recursive: true });
});

/** The head acts sooner than by default, but later than a cable is out. No number of crashes drains a node. */
const settings = ["silentSeconds=100", "bootSeconds=400", "crashes=20"];

/** The errors with which a job may end. Each names what has happened to its node or to the head. */
const namedCauses =
  /^mexec: .*(?:n00\d(?: stopped responding| is down or unreachable| has rebooted| closed the connection| cannot be reached|: out of memory)|the connection to n00\d failed|no node can accept the job: n00\d|the local agent (?:stopped|is stopping)|no agent is running)/m;

type Outcome = { node: string; error?: string; isWrong?: true };

/** Runs jobs on a node until the signal aborts. Each writes a file on NFS under a lock, and prints its checksum. */
async function keepBusy(node: string, outcomes: Outcome[], signal: AbortSignal): Promise<void> {
  for (let number = 1; !signal.aborted; number++) {
    const file = join(jobs.directory, `${node}-${number}`).replace(rack.paths.shared, "/shared");
    const script = `set -e; exec 3>${file}; flock 3; echo ${number} >&3; sleep 15; echo ${node} >&3; exec 3>&-; md5sum <${file}`;
    const { exitCode, stdout, stderr } = await jobs.run("mexec", ["-n", node, "sh", "-c", script]);
    const isRight = stdout === `${createHash("md5").update(`${number}\n${node}\n`).digest("hex")}  -`;
    if (exitCode === 0 && isRight) outcomes.push({ node });
    else {
      const isExplained = exitCode !== 0 && namedCauses.test(stderr);
      outcomes.push({
        node,
        error: isExplained ? stderr : `${exitCode} ${stdout} ${stderr}`,
        ...(!isExplained && { isWrong: true }),
      });
      await sleep(5000);
    }
  }
}

/** A mishap, and the state of its node before it. */
type Blow = { mishap: Mishap; boot: string; incidents: ReadonlySet<string> };

const incidentsOf = async (node: string): Promise<string[]> =>
  ((await why(node)).incidents ?? []).map((each) => `${each.atMs} ${incidentText(each)}`);

/** Waits until the node is up, runs a job, and has a new incident in `why` that explains its last mishap. Returns its boot ID. */
async function inService(node: string, last?: Blow): Promise<string> {
  const isExplained = async (): Promise<boolean> =>
    last?.mishap.explanation === undefined ||
    (await incidentsOf(node)).some(
      (each) => !last.incidents.has(each) && last.mishap.explanation?.test(each),
    );
  const boot = await eventually(
    `${node} is in service after: ${last?.mishap.name ?? "its boot"}`,
    900,
    async () => {
      if ((await nodeOf(node)).phase !== "up" || !(await isExplained())) return undefined;
      const job = await jobs.run("mexec", ["-n", node, "cat", "/proc/sys/kernel/random/boot_id"]);
      if (job.exitCode === 0 && !(last?.mishap.reboots && job.stdout === last.boot)) return job.stdout;
      await sleep(3000);
      return undefined;
    },
    async () => (await provision("why", node)).stdout,
  );
  if (last !== undefined && !last.mishap.reboots) assert.equal(boot, last.boot, `${node} has not rebooted`);
  return boot;
}

test("three nodes are up", timeLimit(2400), async () => {
  const options = ["--nodes", "3", "--firmware", "bios", "--image-store", imageStore];
  expectSuccess(await lab("up", ...options), ["lab up"]);
  expectSuccess(await lab("add-user", "bob"), ["lab add-user"]);
  const changes = settings.flatMap((each) => ["--setting", `recovery.${each}`]);
  expectSuccess(await provision("set-node", "n[001-003]", ...changes), ["set-node"]);
  await jobs.prepare(nodes);
});

test(`the rack recovers from 30 mishaps by itself (seed ${testSeed})`, timeLimit(7200), async (t) => {
  const random = seededRandom();
  const plan = [...kinds, ...kinds, ...kinds]
    .map((mishap) => ({ mishap, rank: random() }))
    .toSorted((one, other) => one.rank - other.rank);
  assert.equal(plan.length, 30);
  const [stop, outcomes, blows] = [new AbortController(), [] as Outcome[], new Map<string, Blow>()];
  const workers = nodes.map((node) => keepBusy(node, outcomes, stop.signal));
  t.after(() => stop.abort());

  const startMs = performance.now();
  let previous = "";
  for (const [index, { mishap }] of plan.entries()) {
    // The previous victim recovers while another node is hit.
    const others = nodes.filter((each) => each !== previous);
    const node = others[Math.floor(random() * others.length)] ?? "";
    const isOfNode = mishap.explanation !== undefined;
    if (isOfNode) {
      const boot = await inService(node, blows.get(node));
      blows.set(node, { mishap, boot, incidents: new Set(await incidentsOf(node)) });
      previous = node;
    }
    const seconds = Math.round((performance.now() - startMs) / 1000);
    process.stdout.write(
      `${index + 1}. after ${seconds} s: ${mishap.name}${isOfNode ? ` on ${node}` : ""}\n`,
    );
    await mishap.cause(node);
  }

  for (const node of nodes) await inService(node, blows.get(node));
  stop.abort();
  await Promise.all(workers);
  for (const [error, all] of Map.groupBy(outcomes, (each) => each.error?.replace(/n00\d/g, "NODE")))
    t.diagnostic(`${all.length} jobs: ${error ?? "right output"}`);
  assert.deepEqual([...new Set(outcomes.filter(({ isWrong }) => isWrong).map(({ error }) => error))], []);
  for (const node of nodes) {
    assert.ok(
      outcomes.some((each) => each.node === node && each.error === undefined),
      `${node} has finished a job`,
    );
    assert.equal((await nodeOf(node)).phase, "up");
  }
});
