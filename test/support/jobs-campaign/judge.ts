import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { orUndefined } from "../../../common/errors.ts";
import type { RecordedJob } from "../../../common/job-records.ts";
import { scaled } from "../general/time-limit.ts";
import { outcomeOf } from "../jobs/job-outcomes.ts";
import { memoryMiB } from "./machine.ts";
import {
  fileOf,
  hasFinished,
  hasStarted,
  helperFate,
  type Job,
  type Part,
  type Running,
  type Work,
} from "./work.ts";

/** The head derives a record's times from their ages, so the delay of a report shifts them. */
export const slackMs = scaled(5000);

const linesOf = (file: string): string[] =>
  (orUndefined(() => readFileSync(file, "utf8")) ?? "").split("\n").slice(0, -1);

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);

/** Returns what a command has noted at each of its starts. */
function startsOf(part: Part) {
  return linesOf(fileOf(part, "start")).map((line) => {
    const [node, uid, directory, id, threads] = line.split(" ");
    return { node, uid: Number(uid), directory, id, threads };
  });
}

const nodesOf = ({ parts }: Job): string[] => [...new Set(parts.flatMap(startsOf).map(({ node }) => node))];

export const recordsOf = ({ name }: Job, records: readonly RecordedJob[]): RecordedJob[] =>
  records.filter(({ command }) => new RegExp(`\\b${name}\\b`).test(command.join(" ")));

/** @throws if the jobs on a node have declared more cores or memory than it has */
export function judgeReservations(work: Work): void {
  // The processes that two scans have both found have all run at the moment between the scans.
  const before = new Set(work.running().map(({ pid }) => pid));
  const running = work.running().filter(({ pid }) => before.has(pid));
  for (const [machine, here] of Map.groupBy(running, (each: Running) => each.machine)) {
    for (const [resource, size] of Object.entries({ cores: machine.cores, memoryMiB })) {
      const holders = here.map(({ part }) => part).filter(({ job }) => job[resource] !== undefined);
      const total = sum(holders.map(({ job }) => job[resource]));
      const names = holders.map(({ name }) => name).join(", ");
      assert.ok(
        total <= size,
        `${machine.name} has ${size} ${resource}, but ${names} have reserved ${total}`,
      );
    }
  }
}

/** Returns true if a fault has taken something that the job depends on. A detached job depends on no agent and no head. */
function mayBeLost(job: Job): boolean {
  const nodes = job.tasks === undefined ? nodesOf(job) : [job.home];
  return job.faults.some(({ kind, machine, hadStarted }) => {
    if (kind === "space") return !hasStarted(job);
    if (job.isDetached) return kind === "power" && (!hadStarted || nodes.includes(machine));
    return machine === job.home || (kind !== "head" && (!hadStarted || nodes.includes(machine)));
  });
}

function trueOutcomes(job: Job): string[] {
  const unstarted = hasStarted(job) ? [] : ["not-started"];
  if (job.wasKilled) return ["signalled 15", ...unstarted];
  const isCutOff = job.leaves === "work" && helperFate(job) === "is killed";
  const own = hasFinished(job) || job.ending === "timeout" ? [isCutOff ? "exited 255" : job.ending] : [];
  if (!mayBeLost(job)) return own;
  // An attached job is lost with its client or its connection, even if its process still finishes.
  const hasLostClient = !job.isDetached && job.client?.status !== statusOf(job.ending);
  return [...own, ...(hasFinished(job) && !hasLostClient ? [] : ["lost", ...unstarted])];
}

function statusOf(outcome: string): number | undefined {
  const [kind, number] = outcome.split(" ");
  return { exited: Number(number), signalled: 128 + Number(number), timeout: 124 }[kind];
}

/** @throws unless the record of an ended job agrees with the job's files, its `mexec` and the kernel */
export function judgeRecord(job: Job, record: RecordedJob): void {
  const { user, home, command, tasks, isDetached, client } = job;
  const outcome = outcomeOf(record);
  const isLost = outcome === "lost";
  assert.ok(trueOutcomes(job).includes(outcome), `the outcome must be one of [${trueOutcomes(job).join()}]`);
  assert.deepEqual(
    [record.uid, record.user, record.directory, record.home],
    [user.uid, user.name, user.directory, home],
  );
  if (tasks === undefined) assert.deepEqual(record.command, command);
  if (isDetached) assert.equal(client.stdout, record.id);
  else if (statusOf(outcome) !== undefined)
    assert.equal(client.status, statusOf(outcome), "the status of mexec");

  // The last start can be missing in the record of a lost job, and in the files of a job that was stopped at once.
  const nodes = nodesOf(job);
  if (!isLost)
    assert.deepEqual(
      nodes.filter((node) => !record.nodes.includes(node)),
      [],
      "missing nodes",
    );
  if (tasks === undefined ? nodes.length > 0 : job.faults.length === 0)
    assert.deepEqual(
      record.nodes.filter((node) => !nodes.includes(node)),
      [],
      "wrong nodes",
    );
  for (const part of job.parts) judgeStarts(part, record);
  judgeTimes(job, record);
  if (!isLost && job.parts.every((part) => part.usage !== undefined && startsOf(part).length === 1))
    judgeUsage(job, record);
  if (isDetached && tasks === undefined && hasFinished(job)) judgeOutput(job, record);
  if (!isDetached && job.leaves !== undefined)
    assert.match(client.stderr, losesHelper(job) ? /^mexec: .*$/ : /^$/, "a killed helper adds one line");
}

/** @throws unless a job that `mexec --detach` has refused has an error message, and has not run */
export function judgeRefusal(job: Job, records: readonly RecordedJob[]): void {
  assert.match(job.client.stderr, /^mexec: /, `the refusal of ${job.name}`);
  assert.ok(!hasStarted(job), `${job.name} was refused, but has run`);
  for (const record of records) assert.equal(outcomeOf(record), "not-started", `the record of ${job.name}`);
}

const losesHelper = (job: Job): boolean => job.leaves !== undefined && helperFate(job) === "is killed";

function judgeStarts(part: Part, record: RecordedJob): void {
  const { user, cores, tasks, faults } = part.job;
  const starts = startsOf(part);
  // A list repeats a task after a fault, and to test a node on which tasks fail.
  if (tasks === undefined || (faults.length === 0 && part.job.ending === "exited 0"))
    assert.ok(starts.length <= 1, `${part.name} has run twice`);
  for (const { uid, directory, id, threads } of starts) {
    assert.deepEqual([uid, directory, threads], [user.uid, user.directory, `${cores ?? ""}`]);
    if (tasks === undefined) assert.equal(id, record.id);
  }
}

function judgeTimes(job: Job, { submittedAtMs, startedAtMs, endedAtMs, outcome }: RecordedJob): void {
  const inOrder = (what: string, ...times: (number | undefined)[]): void => {
    const known = times.filter((ms) => ms !== undefined);
    assert.ok(
      known.every((ms, at) => at === 0 || known[at - 1] <= ms + slackMs),
      `${what}: ${times.join(", ")}`,
    );
  };
  const firstWrite = (suffix: string): number | undefined =>
    job.parts
      .flatMap((part) => statSync(fileOf(part, suffix), { throwIfNoEntry: false })?.mtimeMs ?? [])
      .toSorted((a, b) => a - b)[0];
  assert.ok(
    submittedAtMs <= (startedAtMs ?? endedAtMs) && (startedAtMs ?? 0) <= endedAtMs,
    "the order of its times",
  );
  inOrder("its submission", job.submittedAtMs, submittedAtMs, job.client?.atMs);
  inOrder("its end", endedAtMs, Date.now());
  if (outcome === "lost" || !hasStarted(job)) return;
  assert.notEqual(startedAtMs, undefined);
  inOrder("its start", startedAtMs, firstWrite("start"));
  inOrder("its end", firstWrite("end"), endedAtMs, job.isDetached ? undefined : job.client.atMs);
  if (job.tasks !== undefined) return;
  // The times are those of the events, however late an agent learns of them.
  inOrder("its start", firstWrite("start"), startedAtMs);
  if (job.leaves === undefined) inOrder("its end", endedAtMs, firstWrite("end"));
  else if (helperFate(job) === "is awaited") inOrder("its end", firstWrite("result"), endedAtMs);
}

/** The bounds leave room for `mexec` and the shell's children, but not for the figures of a job with another ballast. */
function judgeUsage({ parts }: Job, { cpuSeconds, peakMemoryBytes }: RecordedJob): void {
  const usages = parts.map(({ usage }) => usage);
  const within = (what: string, value: number, least: number, most: number): void =>
    assert.ok(value >= least && value <= most, `the ${what} must be from ${least} to ${most}`);
  const cpu = sum(usages.map((usage) => usage.cpuSeconds));
  within("CPU time", cpuSeconds, cpu * 0.8 - 0.02, cpu * 1.5 + scaled(1));
  const resident = Math.max(...usages.map(({ residentBytes }) => residentBytes));
  const peaks = sum(usages.map(({ peakBytes }) => 3 * peakBytes + 2 ** 24));
  within("peak memory", peakMemoryBytes, resident * 0.8, peaks);
}

function judgeOutput(job: Job, { id }: RecordedJob): void {
  const { name, user, ending } = job;
  const lines = linesOf(join(user.directory, `mexec-${id}.out`));
  assert.deepEqual(lines.slice(0, 2), [`${name} starts`, `${name} ends`]);
  const added = Number(ending !== "exited 0") + Number(losesHelper(job));
  assert.equal(lines.length, 2 + added, `a failure or a killed helper adds one line:\n${lines.join("\n")}`);
}
