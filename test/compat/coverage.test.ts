/** Checks that each recording exercises the whole interface of its release, or that the gap is explained here. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "yaml";
import { type Action, isObject, type Json, readReleases, setupSuite } from "./fixtures.ts";

/** Commands and flags that no step runs, with the reason. replay.test.ts still checks that they exist. */
const notExercised: [pattern: RegExp, reason: string][] = [
  [/^provision lab(?! status)/, "needs QEMU; the boot tests run it"],
  [/^provision .* --(?:config|color)$/, "one implementation for all commands, exercised on some"],
  [/^provision .* -n$/, "short form of --dry-run, which is exercised"],
  [
    /^provision simulate --(?:inventory|interface)$/,
    "each run starts a second head; the simulate tests cover them",
  ],
];

function unexplained(items: readonly string[]): string[] {
  return items.filter((item) => !notExercised.some(([pattern]) => pattern.test(item)));
}

function commandLineOf(step: Action): string[] {
  if (step.kind === "cli" || step.kind === "start") return ["provision", ...step.argv];
  return step.kind === "exec" ? step.argv : [];
}

function routeOf(step: Action): string {
  if (step.kind === "stream") return `GET ${step.path}`;
  return step.kind === "api" || step.kind === "node" ? `${step.method} ${step.path}` : "";
}

function keysOf(value: Json, prefix = ""): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => keysOf(item, prefix));
  if (!isObject(value)) return [];
  return Object.entries(value).flatMap(([key, item]) => [prefix + key, ...keysOf(item, `${prefix}${key}.`)]);
}

const releases = readReleases();

test("at least one release is recorded", () => {
  assert.notEqual(releases.length, 0);
});

for (const { name, suites, interface: offered } of releases) {
  const steps = Object.values(suites).flatMap((suite) => suite.map(({ step }) => step));
  const commandLines = steps.map(commandLineOf);
  const runsOf = (command: string): string[][] =>
    commandLines.filter((line) => `${line.join(" ")} `.startsWith(`${command} `));

  test(`${name}: every command and flag is exercised`, () => {
    const commands = Object.entries(offered.commands).map(
      ([command, { flags }]) => [command, Object.keys(flags)] as const,
    );
    const missing = [...commands, ...Object.entries(offered.tools)].flatMap(([command, flags]) => {
      const runs = runsOf(command);
      if (runs.length === 0) return [command];
      return flags
        .filter((flag) => !runs.some((line) => line.includes(flag)))
        .map((flag) => `${command} ${flag}`);
    });
    assert.deepEqual(unexplained(missing), []);
  });

  test(`${name}: every command with --json has recorded JSON output`, () => {
    const withOutput = Object.values(suites)
      .flat()
      .filter(({ expected }) => isObject(expected) && "json" in expected)
      .map(({ step }) => `${commandLineOf(step).join(" ")} `);
    const missing = Object.entries(offered.commands)
      .filter(
        ([command, { flags }]) =>
          "--json" in flags && !withOutput.some((line) => line.startsWith(`${command} `)),
      )
      .map(([command]) => command);
    // Without a lab, `lab status` prints only an error.
    assert.deepEqual(
      missing.filter((command) => command !== "provision lab status"),
      [],
    );
  });

  test(`${name}: every route has a successful request`, () => {
    const requests = steps.filter(({ fails }) => fails !== true).map(routeOf);
    const missing = offered.routes.filter((route) => {
      const pattern = new RegExp(`^${route.replaceAll(/:\w+/g, "[^/]+")}(?:\\?|$)`);
      return !requests.some((request) => pattern.test(request));
    });
    assert.notEqual(offered.routes.length, 0);
    assert.deepEqual(unexplained(missing), []);
  });

  test(`${name}: the recorded configuration sets every key`, () => {
    const first = suites[setupSuite]?.[0]?.step;
    assert.equal(first?.kind, "write");
    const keys = keysOf(parse(first.files["provision.yaml"] ?? "") as Json);
    assert.notEqual(offered.configurationKeys.length, 0);
    assert.deepEqual(
      offered.configurationKeys.filter((key) => !keys.includes(key)),
      [],
    );
  });
}
