// Usage: node test/runner/shared-process.ts FILE...
// Runs test files one after the other, each as a suite, so that its hooks apply only to its own tests.
import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import { after, beforeEach, describe, mock } from "node:test";
import { pathToFileURL } from "node:url";
import { restartSeededBytes } from "../support/general/seed.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { ownProcessMarker } from "./batches.ts";

// The tests of commands set this zone when they load, which must not change it for the later files.
process.env["TZ"] = "UTC";

const processState = (): Record<string, unknown> => ({
  ...process.env,
  "the working directory": process.cwd(),
  "the umask": process.umask(),
  "the user": process.geteuid?.(),
});

// Node would cancel a test, and all later files, while it waits for a timer or a child that does not keep the process alive.
const keepAlive = setInterval(() => undefined, 60_000);

const files = process.argv.slice(2);
const withoutTest = new Set(files);

for (const file of files) {
  await describe(file, timeLimit(900), async () => {
    const found = processState();
    beforeEach(() => void withoutTest.delete(file));
    await import(pathToFileURL(file).href);
    after(() => {
      const left = processState();
      const changed = Object.keys({ ...found, ...left }).filter((name) => found[name] !== left[name]);
      assert.ok(
        changed.length === 0,
        `${file} has changed ${changed.join(", ")}; restore that, or add the comment "${ownProcessMarker} REASON"`,
      );
    });
  });
  mock.reset();
  // A built-in module that was first imported while it was mocked would keep exporting the mock.
  syncBuiltinESMExports();
  restartSeededBytes();
}
clearInterval(keepAlive);

// This check is not a test, because a forgotten `test.only` makes Node leave out all later tests and hooks.
process.on("exit", () => {
  for (const file of withoutTest) console.error(`${file} has run no test`);
  if (withoutTest.size > 0) process.exitCode = 1;
});
