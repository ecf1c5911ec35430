/** Checks that this checkout has every release's commands and flags, and opens its stored state. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { differences } from "./compare.ts";
import { listCommands } from "./describe-interface.ts";
import { isStoredSuite, readReleases } from "./fixtures.ts";
import { checkout, replaySuites } from "./replay-suites.ts";

for (const release of readReleases()) {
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

  test(`${release.name}: its stored state opens with every value`, (context) =>
    replaySuites(context, release, Object.keys(release.suites).filter(isStoredSuite)));
}
