import { createHash } from "node:crypto";
import type { LongTest } from "./long-tests.ts";
import { type Job, planLongRun } from "./plan.ts";
import { nowMs, type Outcome } from "./schedule.ts";

/** The wall time that CI gives to long tests. */
export const budgetMinutes = 8;

/** A slow machine has less left of CI's time, and its budget shrinks. */
const ciMinutes = 60;

export function budgetMsAfter(spentMs: number): number {
  return Math.round(Math.max(0, Math.min(budgetMinutes * 60_000, ciMinutes * 60_000 - spentMs)));
}

/** CI is stopped after 90 minutes, which also include its set-up. Only a slow machine reaches this deadline. */
const bootDeadlineMinutes = 75;

export function bootMsAfter(spentMs: number): number {
  return Math.round(Math.max(0, bootDeadlineMinutes * 60_000 - spentMs));
}

/** The plan assumes the same cores everywhere, so that every machine makes the same choice. */
const plannedCores = 2;

/** Durations vary, and a test that the end of the budget stops has wasted its time. */
const plannedSeconds = 0.8 * budgetMinutes * 60;

/** One commit in this many gives the first place to a current test, if the outdated ones cannot all run anyway. */
const currentFirstEvery = 4;

/** A job with the duration of its last pass. */
export type TimedJob = Job & { seconds: number };

export const isTooLong = ({ seconds = 0 }: LongTest): boolean => seconds > plannedSeconds;

/** Returns when the last job ends, if each starts in order as soon as enough cores are free. */
function secondsFor(jobs: readonly TimedJob[]): number {
  const started: { cores: number; end: number }[] = [];
  const busyAt = (time: number): number =>
    started.reduce((sum, { cores, end }) => sum + (end > time ? cores : 0), 0);
  let now = 0;
  for (const job of jobs) {
    const cores = Math.min(job.cores, plannedCores);
    while (busyAt(now) + cores > plannedCores)
      now = Math.min(...started.map(({ end }) => end).filter((end) => end > now));
    started.push({ cores, end: now + job.seconds });
  }
  return Math.max(0, ...started.map(({ end }) => end));
}

/** Returns the jobs that fit into the budget, in their order. */
function fitting(jobs: readonly TimedJob[]): TimedJob[] {
  const chosen: TimedJob[] = [];
  for (const job of jobs) if (secondsFor([...chosen, job]) <= plannedSeconds) chosen.push(job);
  return chosen;
}

function timedJob({ file, seconds }: LongTest): TimedJob[] {
  const job = planLongRun([file]).find(({ name }) => name === file);
  // The time limit applies to a second try, which follows the budget.
  return job === undefined || seconds === undefined
    ? []
    : [{ ...job, seconds, timeoutMinutes: 2 * budgetMinutes }];
}

/**
 * Returns the long tests that CI runs for a commit, in starting order: the outdated ones, and then the others.
 * CI keeps no state, and a submission has any number of commits, so a counter could skip the same test each time.
 * The commit's ID shuffles each group instead, which gives every test the same chance of the first place.
 */
export function chooseForBudget(tests: readonly LongTest[], commit: string): TimedJob[] {
  const rankOf = (text: string): number =>
    createHash("sha256").update(`${commit} ${text}`).digest().readUInt32BE();
  const shuffled = tests
    .filter((test) => !isTooLong(test))
    .toSorted((left, right) => rankOf(left.file) - rankOf(right.file));
  const outdated = shuffled.filter(({ isOutdated }) => isOutdated).flatMap(timedJob);
  const current = shuffled.filter(({ isOutdated }) => !isOutdated).flatMap(timedJob);
  const isBacklog = fitting(outdated).length < outdated.length;
  const ahead = isBacklog && rankOf("") % currentFirstEvery === 0 ? 1 : 0;
  return fitting([...current.slice(0, ahead), ...outdated, ...current.slice(ahead)]);
}

export type RunJob = (job: Job, signal: AbortSignal) => Promise<Outcome>;

/**
 * Returns a function that runs jobs for `budgetMs` from now. It starts no job whose last pass took longer than the time that is left,
 * and stops those that still run at the end. Both count as skipped, unless a test has already failed.
 */
export function withinBudget(
  budgetMs: number,
  run: RunJob,
): (job: Job & { seconds?: number }) => Promise<Outcome> {
  const endMs = nowMs() + budgetMs;
  const end = AbortSignal.timeout(budgetMs);
  const skipped = { passed: 0, failed: 0, skipped: 1 };
  return async (job) => {
    const atMs = nowMs();
    if (atMs + (job.seconds ?? 0) * 1000 >= endMs) {
      const skipReason = "it does not fit into the rest of the budget";
      return { job, ...skipped, startMs: atMs, endMs: atMs, output: "", skipReason };
    }
    const outcome = await run(job, end);
    const hasFailedTest = /^\s*✖ /m.test(outcome.output);
    if (!end.aborted || outcome.failed === 0 || hasFailedTest) return outcome;
    return { ...outcome, ...skipped, skipReason: "stopped at the end of the budget" };
  };
}

const listed = (tests: readonly LongTest[]): string[] =>
  tests
    .map(({ file }) => file.replace(/^test\/(.*)\.test\.ts$/, "$1"))
    .join(" ")
    .match(/\S.{0,105}(?= |$)/g)
    ?.map((line) => `    ${line}`) ?? [];

/** Returns the lines of the summary that say which long tests need a run outside CI. */
export function longTestNotes(tests: readonly LongTest[]): string[] {
  const outdated = tests.filter(({ isOutdated }) => isOutdated);
  const tooLong = tests.filter(isTooLong);
  const neverPassed = tests.filter(({ seconds }) => seconds === undefined);
  const minutes = Math.ceil(outdated.reduce((sum, { seconds = 0 }) => sum + seconds, 0) / 60);
  return [
    `Long tests: ${outdated.length} of ${tests.length} out of date`,
    `  ${tooLong.length} too long for CI's budget, ${tooLong.filter(({ isOutdated }) => isOutdated).length} of them out of date`,
    ...(neverPassed.length === 0 ? [] : [`  ${neverPassed.length} never passed, so CI does not start them:`]),
    ...listed(neverPassed),
    ...(minutes === 0 ? [] : [`  The last passes of those that are out of date add up to ${minutes} min`]),
    ...(outdated.length === 0 ? [] : ["  To run those that are out of date: sudo scripts/test --outdated"]),
  ];
}
