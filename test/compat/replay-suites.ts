/** Replays recorded suites against this checkout. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import type { TestContext } from "node:test";
import { intendedDifferences } from "./changes.ts";
import { differences, knownFields } from "./compare.ts";
import { earlierDifferences, withoutChangedValues } from "./earlier-changes.ts";
import { describeStep, isObject, type Json, type Release, setupSuite } from "./fixtures.ts";
import { runInSandbox } from "./sandbox/run.ts";

export const checkout = resolve(import.meta.dirname, "../..");

/** Runs the named suites in one sandbox, and reports each as a subtest. */
export async function replaySuites(
  context: TestContext,
  release: Release,
  names: readonly string[],
): Promise<void> {
  assert.equal(process.getuid?.(), 0, "the compatibility tests need root");
  const recorded = Object.entries(release.suites).filter(([name]) => names.includes(name));
  const suites = Object.fromEntries(recorded.map(([name, steps]) => [name, steps.map(({ step }) => step)]));
  const { results } = await runInSandbox({
    checkout,
    suites,
    archive: release.archive,
    state: release.state,
  });
  const known = knownFields(Object.values(release.suites).flat());
  // Only the latest release keeps the recording of its setup.
  const isLatest = setupSuite in release.suites;
  const intended = [...intendedDifferences, ...(isLatest ? [] : earlierDifferences)];
  const comparable = (result: Json): Json => (isLatest ? result : withoutChangedValues(result));
  for (const [name, steps] of recorded) {
    await context.test(`${name} (${steps.length} steps)`, () => {
      const failures = steps.flatMap(({ step, expected }, index) => {
        const actual = results[name]?.[index] ?? { error: "was not run" };
        const { error, stderr } = (isObject(actual) ? actual : {}) as { error?: string; stderr?: string };
        const all = differences(comparable(expected), comparable(actual), known(step));
        const isIntended = (line: string): boolean =>
          intended.some(([pattern]) => pattern.test(`${describeStep(step)} ${line}`));
        const found = error === undefined ? all.filter((line) => !isIntended(line)) : [error];
        if (found.length === 0) return [];
        const title = `${name}.jsonl:${index + 1}: ${describeStep(step)}`;
        const lines = [title, ...found.slice(0, 10), ...(stderr ? [`stderr: ${stderr}`] : [])];
        return lines.map((line) => line.slice(0, 1000)).join("\n    ");
      });
      // Steps share state, so the first failure often causes the others.
      if (failures.length > 0)
        assert.fail(`${failures.length} steps differ:\n${failures.slice(0, 40).join("\n")}`);
    });
  }
}
