import { setMaxListeners } from "node:events";
import { globSync, readFileSync, statSync } from "node:fs";
import { agendaOf, currentCommit } from "./agenda.ts";
import { batchUnitTests } from "./batches.ts";
import { budgetMinutes, longTestNotes } from "./budget.ts";
import { readSources, type Sources } from "./inputs.ts";
import { findLongTests, type LongTest } from "./long-tests.ts";
import { compareMachine, describeMachine } from "./machine.ts";
import { type Options, parseOptions, usage } from "./options.ts";
import { installPackages, missingPackages } from "./packages.ts";
import { type Job, needsRoot } from "./plan.ts";
import { openRecord } from "./record.ts";
import { outcomeText, summaryText } from "./report.ts";
import { hasFailure, inputsOf, runAll } from "./run.ts";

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

/** Returns the long tests with their last passes. Outside a git checkout, there are no digests to compare. */
function readLongTests(files: readonly string[], sources: Sources | undefined): LongTest[] {
  try {
    return sources === undefined ? [] : findLongTests(files, sources, ".");
  } catch (error) {
    return usageError(error instanceof Error ? error.message : String(error));
  }
}

function printList(jobs: readonly Job[], budgeted: readonly Job[], quick: boolean): void {
  for (const name of jobs.flatMap((job) => job.files ?? job.name)) console.log(name);
  if (budgeted.length > 0) console.error(`Long tests within ${budgetMinutes} minutes:`);
  for (const { name } of budgeted) console.log(name);
  if (quick) return;
  console.error(`Debian packages to install: ${missingPackages([...jobs, ...budgeted]).join(" ") || "none"}`);
}

async function main(): Promise<number> {
  const options = parseCommandLine();
  const { level, patterns, outdated, restart, list, help } = options;
  const quick = level === "quick";
  if (help) {
    console.log(usage);
    return 0;
  }
  // Large files tend to run long; starting them first keeps the cores busy until the end.
  const files = globSync("test/**/*.test.ts").toSorted(
    (left, right) => statSync(right).size - statSync(left).size,
  );
  const sources = quick ? undefined : readSources(".");
  if (outdated && sources === undefined) usageError("--outdated needs a git checkout");
  const commit = sources === undefined ? "" : currentCommit(".");
  const {
    jobs: planned,
    budgeted,
    unmatched,
  } = agendaOf(files, options, readLongTests(files, sources), commit);
  if (unmatched.length > 0)
    usageError(
      `no ${quick ? "unit test" : "test"} file matches ${unmatched.join(", ")}`,
      quick ? "check" : "test",
    );
  const jobs = batchUnitTests(planned, (file) => readFileSync(file, "utf8"));
  const record = sources && openRecord("dist/test-record.jsonl", restart && !list);
  // The default run always runs everything, and only records its results for the higher levels.
  const canContinue = record !== undefined && patterns.length === 0 && level !== "default" && !outdated;
  const continued = canContinue && !restart ? record : undefined;
  const earlier = jobs.flatMap((job) => continued?.outcomeOf(job, inputsOf(job, sources)) ?? []);
  const remaining = jobs.filter((job) => !earlier.some((outcome) => outcome.job === job));
  if (list) {
    printList(remaining, budgeted, quick);
    return 0;
  }
  const all = [...remaining, ...budgeted];
  if (!quick && !installPackages(all)) return 1;
  if (earlier.length > 0)
    console.log(
      `Continuing: ${earlier.length} of ${jobs.length} files and checks have passed with these sources.`,
    );

  const interruption = new AbortController();
  const { signal } = interruption;
  setMaxListeners(0, signal);
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => interruption.abort());
  const machine = all.some((job) => needsRoot(job)) ? describeMachine() : undefined;
  const outcomes = await runAll(remaining, { budgeted, earlier }, options, record, signal);
  if (signal.aborted) {
    const advice = canContinue || outdated ? "; run it again without --restart to continue" : "";
    console.error(`test: interrupted${advice}`);
    return 130;
  }
  if (machine !== undefined) {
    const outcome = compareMachine(machine, describeMachine());
    console.log(outcomeText(outcome, false));
    outcomes.push(outcome);
  }
  const hasNotes = sources !== undefined && level !== "default" && patterns.length === 0;
  const notes = hasNotes ? longTestNotes(readLongTests(files, readSources("."))) : [];
  console.log(summaryText([...earlier, ...outcomes], notes));
  return hasFailure(outcomes) ? 1 : 0;
}

process.exitCode = await main();
