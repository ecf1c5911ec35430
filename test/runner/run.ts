import { availableParallelism } from "node:os";
import { cachedCompilerEnv } from "../support/jobs/cached-compiler.ts";
import { acceleratorFor } from "./accelerator.ts";
import { bootMsAfter, budgetMsAfter, withinBudget } from "./budget.ts";
import { execute } from "./execute.ts";
import { untilIdle } from "./idle.ts";
import { inputDigest, readSources, type Sources } from "./inputs.ts";
import { writeLastPass } from "./last-passes.ts";
import { passOf, recordsPasses } from "./long-tests.ts";
import type { Options } from "./options.ts";
import type { Job } from "./plan.ts";
import type { PassRecord } from "./record.ts";
import { causeOf, outcomeText, runningMs } from "./report.ts";
import { type Outcome, runJobs, type Scheduling } from "./schedule.ts";
import { givesSecondTries, withSecondTries } from "./second-try.ts";

const envOf = ({ long }: Job): NodeJS.ProcessEnv => ({
  ...process.env,
  ...(long === true ? { PROVISION_TEST_FULL: "1" } : {}),
});

/** Adds the variables that do not count as inputs of a job. */
function processEnvOf(job: Job): NodeJS.ProcessEnv {
  // The fuzzer reads V8's block coverage, which code from the cache does not have.
  const cache = /^test\/(?:unit\/)?fuzz\//.test(job.name)
    ? {}
    : { NODE_COMPILE_CACHE: `${process.cwd()}/.node/compile-cache` };
  // Every head that renders an overlay compiles mexec, which takes longer than most files of unit tests.
  const compiler = job.step === "unit tests" ? cachedCompilerEnv : {};
  const accelerator = { PROVISION_LAB_ACCELERATOR: acceleratorFor(job.name, job.long === true) };
  return { ...accelerator, ...envOf(job), ...cache, ...compiler };
}

export const hasFailure = (outcomes: readonly Outcome[]): boolean =>
  outcomes.some(({ failed }) => failed > 0);

export const inputsOf = (job: Job, sources: Sources | undefined): string =>
  sources === undefined ? "" : inputDigest(job.name, sources, ".", envOf(job));

/** Runs a job, and records its result. `first` is the failure that this try repeats. */
async function runAndRecord(
  job: Job,
  record: PassRecord | undefined,
  signal: AbortSignal,
  first?: Outcome,
): Promise<Outcome> {
  if (first !== undefined) console.log(`...            ${job.name} again, alone`);
  else if (job.step === "boots" || job.step === "images") console.log(`...            ${job.name}`);
  const sources = record && readSources(".");
  const inputs = inputsOf(job, sources);
  const outcome = await execute(job, processEnvOf(job), signal);
  if (first !== undefined) outcome.firstFailure = causeOf(first);
  if (signal.aborted || sources === undefined) return outcome;
  // A file whose inputs were edited while it ran proves nothing about either state.
  if (inputsOf(job, readSources(".")) === inputs) record?.add(outcome, inputs);
  // This entry has the digest from before such an edit, so the edit puts it out of date.
  const pass = recordsPasses(process.env) ? passOf(outcome, sources, ".") : undefined;
  if (pass !== undefined) writeLastPass(".", job.name, pass);
  return outcome;
}

/**
 * Runs the jobs, then those with a deadline, and then the budgeted ones. A group does not start after a failure.
 * `earlier` has the outcomes of the run that this one continues.
 */
export async function runAll(
  jobs: readonly Job[],
  { budgeted, earlier }: { budgeted: readonly Job[]; earlier: readonly Outcome[] },
  options: Options,
  record: PassRecord | undefined,
  signal: AbortSignal,
): Promise<Outcome[]> {
  const print = (outcome: Outcome): Outcome => {
    if (!signal.aborted) console.log(outcomeText(outcome, options.verbose));
    return outcome;
  };
  const runGroup = async (
    group: readonly Job[],
    how: Pick<Scheduling, "run" | "untilIdle">,
  ): Promise<Outcome[]> => {
    const outcomes = await runJobs(group, {
      cores: availableParallelism(),
      signal,
      onOutcome: print,
      ...how,
    });
    if (!givesSecondTries(options)) return outcomes;
    return withSecondTries(
      outcomes,
      (job, first) => runAndRecord(job, record, signal, first).then(print),
      signal,
    );
  };
  const outcomes = await runGroup(
    jobs.filter(({ hasDeadline }) => hasDeadline !== true),
    {
      run: (job) => runAndRecord(job, record, signal),
      // Long scenarios wait for time-outs most of the time.
      ...(jobs.some(({ long }) => long === true) ? { untilIdle } : {}),
    },
  );
  const limited = [
    { title: "Shared labs", group: jobs.filter(({ hasDeadline }) => hasDeadline), msAfter: bootMsAfter },
    { title: "Long tests", group: budgeted, msAfter: budgetMsAfter },
  ];
  for (const { title, group, msAfter } of limited) {
    if (group.length === 0 || signal.aborted || hasFailure(outcomes)) continue;
    const limitMs = msAfter(runningMs([...earlier, ...outcomes]));
    console.log(`${title} within ${Math.round(limitMs / 60_000)} minutes:`);
    const run = withinBudget(limitMs, (job, end) =>
      runAndRecord(job, record, AbortSignal.any([signal, end])),
    );
    outcomes.push(...(await runGroup(group, { run })));
  }
  return outcomes;
}
