import assert from "node:assert/strict";
import { test } from "node:test";
import { scaled, timeLimit } from "../support/general/time-limit.ts";
import { longestPauseMs, measurePauses, pauseNodes } from "../support/head/pauses.ts";

// The test compares the CPU time of the head's thread, which other processes hardly change.
test("no admin request pauses the event loop beyond the budget", timeLimit(300), async (t) => {
  const pauses = await measurePauses(pauseNodes);
  t.diagnostic(pauses.map(({ what, busyMs }) => `${what}: ${busyMs} ms`).join(", "));
  assert.notEqual(pauses.length, 0);
  assert.deepEqual(
    pauses.filter(({ busyMs }) => busyMs > scaled(longestPauseMs)),
    [],
  );
});
