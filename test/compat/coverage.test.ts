/** Checks that the recordings exercise the whole interface of the latest release, or that the gap is explained here. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parse } from "yaml";
import { commandLineOf, isObject, type Json, readLatestRelease, requestsRoute } from "./fixtures.ts";

/** What no step exercises, with the reason. replay.test.ts still checks that the commands and flags exist. */
const notExercised: [pattern: RegExp, reason: string][] = [
  [/^provision lab(?! status)/, "needs QEMU; the boot tests run it"],
  [/^provision lab status prints JSON$/, "without a lab, it prints only an error"],
  [
    /^provision head |\/api\/v1\/heads\/|^provision_(?:member|failover)_/,
    "needs three machines; the tests of two heads run it",
  ],
  [/^POST \/node\/:id\/tpm-challenge$/, "needs a TPM; the tests of TPMs run it"],
  [/^POST \/node\/:id\/job-records$/, "needs an agent with jobs; head-agent.test.ts sends it"],
  [/^POST \/node\/:id\/overlay$/, "is a part of each step `boot`"],
  [/^provision vagrant box/, "builds a disk from a Debian mirror; the Vagrant tests run it"],
  [/^provision .*--(?:config|color|remote)$/, "one implementation for all commands, exercised on some"],
  [/^provision .* -n$/, "short form of --dry-run, which is exercised"],
  [
    /^provision simulate --(?:inventory|interface|serial)$/,
    "each run starts a second head; the simulate tests cover them",
  ],
  [/^(?:GET \/live\/|POST \/(?:actions|runs)\/|POST \/logout$)/, "only the dashboard's own pages request it"],
  [/^provision_dhcp_(?:send_failures|address_conflicts)_total$/, "absent until the network fails"],
  [/^provision_health_alarm_nodes$/, "absent until most nodes fail a health check"],
  [/^provision_recovery_/, "absent until a node stays silent, which the slow clock prevents"],
  [/^provision_nat_connections_total$/, "absent until a timer has read the kernel's counter"],
];

function assertCovered(missing: readonly string[]): void {
  assert.deepEqual(
    missing.filter((item) => !notExercised.some(([pattern]) => pattern.test(item))),
    [],
  );
}

function keysOf(value: Json, prefix = ""): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => keysOf(item, prefix));
  if (!isObject(value)) return [];
  return Object.entries(value).flatMap(([key, item]) => [prefix + key, ...keysOf(item, `${prefix}${key}.`)]);
}

/** Returns the keys that match none of the paths. `NAME` in a key matches any name. */
function missingKeys(keys: readonly string[], paths: readonly string[], prefix = ""): string[] {
  return keys.filter((key) => {
    const pattern = new RegExp(`^${prefix}${key.replaceAll(".", "\\.").replaceAll("NAME", ".+")}$`);
    return !paths.some((path) => pattern.test(path));
  });
}

/** Returns true if a command line runs the command, or one of its subcommands. */
function runsCommand(line: readonly string[], command: string): boolean {
  return `${line.join(" ")} `.startsWith(`${command} `);
}

const { interface: offered, suites } = readLatestRelease();
const recorded = Object.values(suites).flat();
const steps = recorded.map(({ step }) => step);
const commandLines = steps.map(commandLineOf);

/** Returns the text of every written file with a matching name. */
function writtenFiles(name: RegExp): string[] {
  const files = steps.flatMap((step) => (step.kind === "write" ? Object.entries(step.files) : []));
  return files.filter(([file]) => name.test(file)).map(([, text]) => text);
}

/** A configuration may repeat a section, so each top-level entry is parsed on its own. */
function keysOfFiles(name: RegExp): string[] {
  const entries = writtenFiles(name).flatMap((text) => text.split(/^(?=\w)/m));
  return entries.flatMap((entry) => keysOf(parse(entry) as Json));
}

test("every command and flag is exercised", () => {
  const commands = Object.entries(offered.commands).map(
    ([name, { flags }]) => [name, Object.keys(flags)] as const,
  );
  const missing = [...commands, ...Object.entries(offered.tools)].flatMap(([command, flags]) => {
    const runs = commandLines.filter((line) => runsCommand(line, command));
    if (runs.length === 0) return [command];
    return flags
      .filter((flag) => !runs.some((line) => line.includes(flag)))
      .map((flag) => `${command} ${flag}`);
  });
  assertCovered(missing);
});

test("every command with --json has recorded JSON output", () => {
  const withOutput = recorded
    .filter(({ expected }) => isObject(expected) && "json" in expected)
    .map(({ step }) => commandLineOf(step));
  const missing = Object.entries(offered.commands)
    .filter(
      ([command, { flags }]) => "--json" in flags && !withOutput.some((line) => runsCommand(line, command)),
    )
    .map(([command]) => `${command} prints JSON`);
  assertCovered(missing);
});

test("every route has a successful request", () => {
  const successful = steps.filter(({ fails }) => fails !== true);
  assert.notEqual(offered.routes.length, 0);
  assertCovered(offered.routes.filter((route) => !successful.some((step) => requestsRoute(step, route))));
});

test("every configuration key and node setting is set", () => {
  assert.notEqual(offered.configurationKeys.length, 0);
  assertCovered([
    ...missingKeys(offered.configurationKeys, keysOfFiles(/^provision\.yaml$/)),
    ...missingKeys(
      offered.settings,
      keysOfFiles(/^(?:(?:site\/)?cluster|features|rack)\.yaml$/),
      ".+\\.settings\\.",
    ),
  ]);
});

test("a template uses every variable", () => {
  const tags =
    writtenFiles(/\.hbs$/)
      .join("")
      .match(/{{.*?}}/g) ?? [];
  const used = tags.flatMap((tag) => tag.match(/[\w.]+/g) ?? []);
  const isUsed = (variable: string): boolean => used.some((path) => `${path}.`.startsWith(`${variable}.`));
  assertCovered(offered.templateVariables.filter((variable) => !isUsed(variable)));
});

test("every metric has a recorded series", () => {
  const scrapes = recorded.map(({ expected }) => (isObject(expected) ? expected["metrics"] : undefined));
  const withSeries = scrapes
    .flatMap((metrics) => (isObject(metrics) ? Object.entries(metrics) : []))
    .filter(([, series]) => isObject(series) && Object.keys(series).some((key) => key !== "type"))
    .map(([metric]) => metric);
  assertCovered([...new Set(offered.metrics).difference(new Set(withSeries))]);
});
