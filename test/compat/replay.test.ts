/** Checks the interface of the latest release. stored.test.ts replays the suites that read stored state. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { removedNames } from "./changes.ts";
import { differences } from "./compare.ts";
import { listCommands } from "./describe-interface.ts";
import { isStoredSuite, readLatestRelease } from "./fixtures.ts";
import { checkout, replaySuites } from "./replay-suites.ts";

const release = readLatestRelease();

test("every command and flag exists and takes the same arguments", async () => {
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
  const found = differences(release.interface.commands, commands);
  assert.deepEqual(
    found.filter((line) => !removedNames.some((pattern) => pattern.test(line))),
    [],
  );
});

test("the recorded steps give the same results", (context) =>
  replaySuites(
    context,
    release,
    Object.keys(release.suites).filter((name) => !isStoredSuite(name)),
  ));
