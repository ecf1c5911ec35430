import { execFileSync } from "node:child_process";
import { chooseForBudget, type TimedJob } from "./budget.ts";
import type { LongTest } from "./long-tests.ts";
import type { Options } from "./options.ts";
import { type Job, planLongRun, planRun } from "./plan.ts";

export type Agenda = {
  jobs: readonly Job[];
  /** The long tests that follow within CI's budget, and the images that only they need. */
  budgeted: readonly Job[];
  unmatched: readonly string[];
};

/** A repository without a commit has no `HEAD`, for which git then prints nothing. */
export const currentCommit = (checkout: string): string =>
  execFileSync("git", ["rev-parse", "--revs-only", "HEAD"], { cwd: checkout, encoding: "utf8" }).trim();

function budgetedAfter(jobs: readonly Job[], longTests: readonly LongTest[], commit: string): Job[] {
  const candidates = longTests.filter(({ file }) => !jobs.some(({ name, long }) => name === file && long));
  const chosen = chooseForBudget(candidates, commit);
  const isNew = (name: string): boolean => !jobs.some((job) => job.name === name);
  const images = planLongRun(chosen.map(({ name }) => name)).filter(
    ({ name, step }) => step === "images" && isNew(name),
  );
  return [...images, ...chosen].map((job) => Object.assign({}, job, { needs: job.needs.filter(isNew) }));
}

/** On a machine of half the usual speed, CI has no time for these labs beside the user's path. */
const sharedLabs = new Set(["test/boot/rack.test.ts", "test/boot/busybox.test.ts"]);

/** A lab starts only if this much time is left before the deadline. */
const labSeconds = 900;

function withDeadline(job: Job): Job | TimedJob {
  if (job.long === true || !sharedLabs.has(job.name)) return job;
  return { ...job, hasDeadline: true, seconds: labSeconds, needs: [] };
}

/** Returns what a run with these options does. */
export function agendaOf(
  files: readonly string[],
  options: Options,
  longTests: readonly LongTest[],
  commit: string,
): Agenda {
  const { jobs, unmatched } = planRun(files, options);
  if (options.outdated) {
    const outdated = jobs
      .map(({ name }) => name)
      .filter((name) => longTests.some(({ file, isOutdated }) => file === name && isOutdated));
    return { jobs: planLongRun(outdated), budgeted: [], unmatched };
  }
  if (options.level !== "ci" || options.patterns.length > 0) return { jobs, budgeted: [], unmatched };
  return { jobs: jobs.map(withDeadline), budgeted: budgetedAfter(jobs, longTests, commit), unmatched };
}
