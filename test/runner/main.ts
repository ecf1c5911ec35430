import { setMaxListeners } from "node:events";
import { globSync, readFileSync, statSync } from "node:fs";
import { availableParallelism } from "node:os";
import { cachedCompilerEnv } from "../support/jobs/cached-compiler.ts";
import { acceleratorFor } from "./accelerator.ts";
import { batchUnitTests } from "./batches.ts";
import { execute } from "./execute.ts";
import { untilIdle } from "./idle.ts";
import { inputDigest, readSources } from "./inputs.ts";
import { compareMachine, describeMachine } from "./machine.ts";
import { type Options, parseOptions, usage } from "./options.ts";
import { installPackages, missingPackages } from "./packages.ts";
import { type Job, needsRoot, planRun } from "./plan.ts";
import { openRecord } from "./record.ts";
import { causeOf, outcomeText, summaryText } from "./report.ts";
import { type Outcome, runJobs } from "./schedule.ts";
import { givesSecondTries, withSecondTries } from "./second-try.ts";

function usageError(message: string, command = "test"): never {
  console.error(`${command}: ${message}\nSee scripts/${command} --help.`);
  process.exit(2);
}

function parseCommandLine(): Options {
  try {
    return parseOptions(process.argv.slice(2), process.env);
  } catch (error) {
    return usageError(error instanceof Error ? error.message : String(error));
  }
}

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

async function main(): Promise<number> {
  const options = parseCommandLine();
  const { level, patterns, restart, list, verbose, help } = options;
  const quick = level === "quick";
  if (help) {
    console.log(usage);
    return 0;
  }
  // Large files tend to run long; starting them first keeps the cores busy until the end.
  const files = globSync("test/**/*.test.ts").toSorted(
    (left, right) => statSync(right).size - statSync(left).size,
  );
  const { jobs: planned, unmatched } = planRun(files, options);
  if (unmatched.length > 0)
    usageError(
      `no ${quick ? "unit test" : "test"} file matches ${unmatched.join(", ")}`,
      quick ? "check" : "test",
    );
  const jobs = batchUnitTests(planned, (file) => readFileSync(file, "utf8"));
  const sources = quick ? undefined : readSources(".");
  const record = sources && openRecord("dist/test-record.jsonl", restart && !list);
  const inputsOf = (job: Job, state = sources && readSources(".")): string =>
    state === undefined ? "" : inputDigest(job.name, state, ".", envOf(job));
  // The default run always runs everything, and only records its results for the higher levels.
  const canContinue = record !== undefined && patterns.length === 0 && level !== "default";
  const continued = canContinue && !restart ? record : undefined;
  const earlier = jobs.flatMap((job) => continued?.outcomeOf(job, inputsOf(job, sources)) ?? []);
  const remaining = jobs.filter((job) => !earlier.some((outcome) => outcome.job === job));
  if (list) {
    for (const name of remaining.flatMap((job) => job.files ?? job.name)) console.log(name);
    if (!quick)
      console.error(`Debian packages to install: ${missingPackages(remaining).join(" ") || "none"}`);
    return 0;
  }
  if (!quick && !installPackages(remaining)) return 1;
  if (earlier.length > 0)
    console.log(
      `Continuing: ${earlier.length} of ${jobs.length} files and checks have passed with these sources.`,
    );

  const interruption = new AbortController();
  const { signal } = interruption;
  setMaxListeners(0, signal);
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => interruption.abort());
  const machine = remaining.some((job) => needsRoot(job)) ? describeMachine() : undefined;
  const run = async (job: Job, first?: Outcome): Promise<Outcome> => {
    if (first !== undefined) console.log(`...            ${job.name} again, alone`);
    else if (job.step === "boots" || job.step === "images") console.log(`...            ${job.name}`);
    const inputs = inputsOf(job);
    const outcome = await execute(job, processEnvOf(job), signal);
    if (first !== undefined) outcome.firstFailure = causeOf(first);
    // A file whose inputs were edited while it ran proves nothing about either state.
    if (!signal.aborted && inputsOf(job) === inputs) record?.add(outcome, inputs);
    return outcome;
  };
  const print = (outcome: Outcome): Outcome => {
    if (!signal.aborted) console.log(outcomeText(outcome, verbose));
    return outcome;
  };
  let outcomes = await runJobs(remaining, {
    cores: availableParallelism(),
    signal,
    // Long scenarios wait for time-outs most of the time.
    ...(remaining.some(({ long }) => long === true) ? { untilIdle } : {}),
    run,
    onOutcome: print,
  });
  if (givesSecondTries(options))
    outcomes = await withSecondTries(outcomes, (job, first) => run(job, first).then(print), signal);
  if (signal.aborted) {
    console.error(`test: interrupted${canContinue ? "; run it again without --restart to continue" : ""}`);
    return 130;
  }
  if (machine !== undefined) {
    const outcome = compareMachine(machine, describeMachine());
    console.log(outcomeText(outcome, false));
    outcomes.push(outcome);
  }
  console.log(summaryText([...earlier, ...outcomes]));
  return outcomes.some(({ failed }) => failed > 0) ? 1 : 0;
}

process.exitCode = await main();
