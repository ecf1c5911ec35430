import assert from "node:assert/strict";
import { test } from "node:test";
import { decideRestart, type Restart } from "../../../../server/base/os/restart-policy.ts";

/** Returns the decision after each of these runs. */
function decisions(ranMs: readonly number[]): Restart[] {
  let last: Restart | undefined;
  return ranMs.map((each) => (last = decideRestart(each, last)));
}

const quick = (count: number): number[] => Array.from({ length: count }, () => 100);

test("the delay doubles after each quick exit, up to 30 s", () => {
  const delays = decisions(quick(9)).map(({ afterMs }) => afterMs);
  assert.deepEqual(delays, [250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
});

test("after ten quick exits a program has failed, and is tried once a minute", () => {
  const all = decisions(quick(2000));
  assert.equal(all[8]?.hasFailed, false);
  assert.deepEqual(all[9], { failures: 10, afterMs: 60_000, hasFailed: true });
  assert.deepEqual(all.at(-1), { failures: 2000, afterMs: 60_000, hasFailed: true });
});

test("a run of one minute starts a new series", () => {
  assert.deepEqual(decisions([...quick(12), 60_000, 100]).slice(-2), [
    { failures: 1, afterMs: 250, hasFailed: false },
    { failures: 2, afterMs: 500, hasFailed: false },
  ]);
});
