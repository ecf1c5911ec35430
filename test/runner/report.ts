import type { Counts, Outcome } from "./schedule.ts";

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1).padStart(7)} s`;

const durationMs = ({ startMs, endMs }: Outcome): number => endMs - startMs;

const countsText = ({ passed, failed, skipped }: Counts): string =>
  `${passed} passed, ${failed} failed, ${skipped} skipped`;

function total(outcomes: readonly Outcome[]): Counts {
  const sum = (key: keyof Counts): number => outcomes.reduce((count, outcome) => count + outcome[key], 0);
  return { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped") };
}

/** Returns the line for a finished job, followed by its output if it failed or `verbose` is set. */
export function outcomeText(outcome: Outcome, verbose: boolean): string {
  const failed = outcome.failed > 0;
  const line = `${failed ? "FAIL" : "ok  "}${seconds(durationMs(outcome))}  ${outcome.job.name}`;
  return failed || verbose ? `${line}\n${outcome.output.trimEnd().replaceAll(/^(?=.)/gm, "    ")}` : line;
}

/** Returns the time of each step, the ten slowest jobs, the failed jobs and, as the last line, the counts. */
export function summaryText(outcomes: readonly Outcome[], elapsedMs: number): string {
  const steps = [...Map.groupBy(outcomes, ({ job }) => job.step)].map(([step, some]) => {
    const spanMs =
      Math.max(...some.map(({ endMs }) => endMs)) - Math.min(...some.map(({ startMs }) => startMs));
    return `${seconds(spanMs)}  ${step}: ${countsText(total(some))}`;
  });
  const slowest = outcomes
    .toSorted((left, right) => durationMs(right) - durationMs(left))
    .slice(0, 10)
    .map((outcome) => `${seconds(durationMs(outcome))}  ${outcome.job.name}`);
  const failures = outcomes.filter(({ failed }) => failed > 0).map(({ job }) => `  ${job.name}`);
  return [
    ["", "Steps (they overlap):", ...steps],
    ["", "Slowest:", ...slowest],
    failures.length === 0 ? [] : ["", "Failed:", ...failures],
    ["", `${seconds(elapsedMs)}  in total`, countsText(total(outcomes))],
  ]
    .flat()
    .join("\n");
}
