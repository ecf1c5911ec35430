/** Replays the recording of every release against this checkout. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import { fullRun } from "../support/long-test.ts";
import { differences, knownFields } from "./compare.ts";
import { listCommands } from "./describe-interface.ts";
import { describeStep, isObject, readReleases, type Release, type Step } from "./fixtures.ts";
import { runInSandbox } from "./sandbox/run.ts";
import { authorizedKey, wholeKey } from "./scenario/setup.ts";

const checkout = resolve(import.meta.dirname, "../..");

/** Command lines that a release rejected as incomplete, and that must now succeed. */
const nowAccepted = new Set([
  // The format is detected.
  "import nodes.csv",
]);

/**
 * Completes the truncated key, which the releases accepted, in each `init` and in the file that is read after it. Other steps
 * keep it, because a head whose configuration has it must still work.
 */
function withWholeKey<T extends { step: Step }>(steps: readonly T[]): T[] {
  const isInit = (step?: Step): boolean => step?.kind === "cli" && step.argv[0] === "init";
  return steps.map((each, index) =>
    isInit(each.step) || (each.step.kind === "read" && isInit(steps[index - 1]?.step))
      ? (JSON.parse(JSON.stringify(each).replaceAll(authorizedKey, wholeKey)) as T)
      : each,
  );
}

/** Releases before 0.3.0 refused `root: disk`, which is valid now. Another invalid word of the same length keeps the errors' columns. */
function withInvalidRoot<T>(steps: readonly T[]): T[] {
  return JSON.parse(JSON.stringify(steps).replaceAll(/\b(root=|root: )disk\b/g, "$1tape")) as T[];
}

const releases = readReleases();

/** A later recording of a suite has its steps too, so only `--full` replays both. Each release's stored state is always read. */
function isReplayed(release: Release, suite: string): boolean {
  const isLater = ({ state }: Release): boolean => state.savedAtMs > release.state.savedAtMs;
  return (
    fullRun ||
    suite.startsWith("stored-") ||
    !releases.some((other) => isLater(other) && suite in other.suites)
  );
}

for (const release of releases) {
  test(`${release.name}: every command and flag exists and takes the same arguments`, async () => {
    const commands = await listCommands(checkout);
    // A flag or an argument may become optional, and an argument may start to accept several values.
    for (const [name, before] of Object.entries(release.interface.commands)) {
      const now = commands[name];
      if (now === undefined) continue;
      now.required = Math.max(now.required, before.required);
      now.mandatoryFlags = [...new Set([...before.mandatoryFlags, ...now.mandatoryFlags])];
      for (const [index, arity] of Object.entries(before.arguments))
        if (arity === "one" && now.arguments[index] === "many") now.arguments[index] = arity;
    }
    assert.deepEqual(differences(release.interface.commands, commands), []);
  });

  test(`${release.name}: recorded steps give the same results`, async (context) => {
    assert.equal(process.getuid?.(), 0, "the compatibility tests need root");
    const hasDiskRoot = release.interface.settings?.includes("rootDisk") === true;
    const recorded = Object.entries(release.suites)
      .filter(([name]) => isReplayed(release, name))
      .map(([name, steps]) => [name, withWholeKey(hasDiskRoot ? steps : withInvalidRoot(steps))] as const);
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
          const wanted =
            step.kind === "cli" && nowAccepted.has(step.argv.join(" "))
              ? { exit: 0, json: "<object>" }
              : expected;
          const found = error === undefined ? differences(wanted, actual, known(step)) : [error];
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
  });
}
