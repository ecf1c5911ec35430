import type { Counts, Outcome } from "./schedule.ts";

const causeLines = 15;

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1).padStart(7)} s`;

const durationMs = ({ startMs, endMs }: Outcome): number => endMs - startMs;

const countsText = ({ passed, failed, skipped }: Counts): string =>
  `${passed} passed, ${failed} failed, ${skipped} skipped`;

function total(outcomes: readonly Outcome[]): Counts {
  const sum = (key: keyof Counts): number => outcomes.reduce((count, outcome) => count + outcome[key], 0);
  return { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") };
}

/** Returns how long at least one of the jobs was running, so that the pauses of a continued run do not count. */
export function runningMs(outcomes: readonly Outcome[]): number {
  let [sumMs, untilMs] = [0, -Infinity];
  for (const { startMs, endMs } of outcomes.toSorted((left, right) => left.startMs - right.startMs)) {
    sumMs += Math.max(0, endMs - Math.max(startMs, untilMs));
    untilMs = Math.max(untilMs, endMs);
  }
  return sumMs;
}

/** Returns the line for a finished job, followed by its output if it failed or `verbose` is set. */
export function outcomeText(outcome: Outcome, verbose: boolean): string {
  const { job, skipReason } = outcome;
  if (skipReason !== undefined) return `skip${seconds(durationMs(outcome))}  ${job.name}: ${skipReason}`;
  const failed = outcome.failed > 0;
  const line = `${failed ? "FAIL" : "ok  "}${seconds(durationMs(outcome))}  ${job.name}`;
  return failed || verbose ? `${line}\n${outcome.output.trimEnd().replaceAll(/^(?=.)/gm, "    ")}` : line;
}

const linesWithoutStack = (text: string): string[] =>
  text.split("\n").filter((line) => !/^\s*(?:at |$)/.test(line));

const cutNotice = ({ length }: readonly string[]): string[] =>
  length > causeLines ? [`(${length - causeLines} more lines in the output above)`] : [];

/** Returns the lines of a job's output that say why it failed. A long log is often read only from its end, so the summary repeats them. */
export function causeOf({ output }: Outcome): string[] {
  const [, failures] = output.split("✖ failing tests:");
  if (failures === undefined) {
    const lines = linesWithoutStack(output);
    return [...cutNotice(lines), ...lines.slice(-causeLines)];
  }
  return failures
    .split(/^(?=test at )/m)
    .map(linesWithoutStack)
    .flatMap((lines) => lines.slice(0, causeLines).concat(cutNotice(lines)));
}

const withCause = ({ job }: Outcome, cause: readonly string[]): string[] =>
  [`  ${job.name}`].concat(cause.map((line) => `    ${line}`));

/** Returns the time of each step, the ten slowest jobs, the notes, the skipped, the flaky and the failed jobs and, as the last line, the counts. */
export function summaryText(outcomes: readonly Outcome[], notes: readonly string[] = []): string {
  const steps = [...Map.groupBy(outcomes, ({ job }) => job.step)].map(
    ([step, some]) => `${seconds(runningMs(some))}  ${step}: ${countsText(total(some))}`,
  );
  const slowest = outcomes
    .toSorted((left, right) => durationMs(right) - durationMs(left))
    .slice(0, 10)
    .map((outcome) => `${seconds(durationMs(outcome))}  ${outcome.job.name}`);
  const failures = outcomes
    .filter(({ failed }) => failed > 0)
    .flatMap((outcome) => withCause(outcome, causeOf(outcome)));
  const flaky = outcomes.flatMap((outcome) =>
    outcome.failed === 0 && outcome.firstFailure !== undefined
      ? withCause(outcome, outcome.firstFailure)
      : [],
  );
  const skipped = outcomes.flatMap(({ job, skipReason }) =>
    skipReason === undefined ? [] : `  ${job.name}`,
  );
  return [
    ["", "Steps (they overlap):", ...steps],
    ["", "Slowest:", ...slowest],
    notes.length === 0 ? [] : ["", ...notes],
    skipped.length === 0 ? [] : ["", "Not run to their end, for lack of time:", ...skipped],
    flaky.length === 0 ? [] : ["", "Flaky (failed, then passed alone):", ...flaky],
    failures.length === 0 ? [] : ["", "Failed:", ...failures],
    ["", `${seconds(runningMs(outcomes))}  in total`, countsText(total(outcomes))],
  ]
    .flat()
    .join("\n");
}
