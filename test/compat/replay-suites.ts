/** Replays recorded suites against this checkout. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import type { TestContext } from "node:test";
import { differences, knownFields } from "./compare.ts";
import { describeStep, isObject, type Json, type Release, type Step } from "./fixtures.ts";
import { runInSandbox } from "./sandbox/run.ts";
import { authorizedKey, wholeKey } from "./scenario/setup.ts";

export const checkout = resolve(import.meta.dirname, "../..");

/** Command lines whose result has changed on purpose, with the new one. */
const newResults = new Map<string, Json>([
  // A release rejected this as incomplete. The format is now detected.
  ["import nodes.csv", { exit: 0, json: "<object>" }],
  // This cut the power of a running machine with boot=local.
  ["reboot n007 --power-cycle --dry-run --json", { exit: 1, json: "<object>", places: [] }],
]);

/** The last step but one of `commands` follows the return of removed nodes. They now have their last phase and their disks, which a release forgot. */
const returningNodes = /^commands:-2\.json\.(?:nodes\.overlay|storage\.refused): expected no value/;

/**
 * Completes the truncated key, which the releases accepted, in each `init` and in the file that is read after it. Other steps
 * keep it, because a head whose configuration has it must still work. That file also has the corrected order of on-board ports.
 */
function withCurrentInit<T extends { step: Step }>(steps: readonly T[]): T[] {
  const isInit = (step?: Step): boolean => step?.kind === "cli" && step.argv[0] === "init";
  return steps.map((each, index) =>
    isInit(each.step) || (each.step.kind === "read" && isInit(steps[index - 1]?.step))
      ? (JSON.parse(
          JSON.stringify(each)
            .replaceAll(authorizedKey, wholeKey)
            .replace('"nicNumbering":"firmware"', '"nicNumbering":"firmware-order"'),
        ) as T)
      : each,
  );
}

/** Releases before 0.3.0 refused `root: disk`, which is valid now. Another invalid word of the same length keeps the errors' columns. */
function withInvalidRoot<T>(steps: readonly T[]): T[] {
  return JSON.parse(JSON.stringify(steps).replaceAll(/\b(root=|root: )disk\b/g, "$1tape")) as T[];
}

/** Runs the named suites in one sandbox, and reports each as a subtest. */
export async function replaySuites(
  context: TestContext,
  release: Release,
  names: readonly string[],
): Promise<void> {
  assert.equal(process.getuid?.(), 0, "the compatibility tests need root");
  const hasDiskRoot = release.interface.settings?.includes("rootDisk") === true;
  const recorded = Object.entries(release.suites)
    .filter(([name]) => names.includes(name))
    .map(([name, steps]) => [name, withCurrentInit(hasDiskRoot ? steps : withInvalidRoot(steps))] as const);
  const suites = Object.fromEntries(recorded.map(([name, steps]) => [name, steps.map(({ step }) => step)]));
  const { results } = await runInSandbox({
    checkout,
    suites,
    archive: release.archive,
    state: release.state,
  });
  const known = knownFields(Object.values(release.suites).flat());
  for (const [name, steps] of recorded) {
    await context.test(`${name} (${steps.length} steps)`, () => {
      const failures = steps.flatMap(({ step, expected }, index) => {
        const actual = results[name]?.[index] ?? { error: "was not run" };
        const { error, stderr } = (isObject(actual) ? actual : {}) as { error?: string; stderr?: string };
        const wanted = (step.kind === "cli" ? newResults.get(step.argv.join(" ")) : undefined) ?? expected;
        const found = (error === undefined ? differences(wanted, actual, known(step)) : [error]).filter(
          (line) => !returningNodes.test(`${name}:${index - steps.length}${line}`),
        );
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
