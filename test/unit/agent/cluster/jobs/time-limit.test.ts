import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { RunClock } from "../../../../../agent/cluster/jobs/time-limit.ts";
import { mockTicks } from "../../../../support/general/mock-ticks.ts";

const success = { outcome: "exited", status: 0 } as const;

/** Starts a run with a limit of one second, at the time 0. */
function startRun(t: TestContext) {
  const pass = mockTicks(t);
  t.mock.method(process.hrtime, "bigint", () => BigInt(Date.now()) * 1_000_000n);
  const signals: number[] = [];
  return { pass, signals, clock: new RunClock(1000, (signal) => signals.push(signal)) };
}

function times(timedOut: boolean, startedAtMs: number, endedAtMs: number): Buffer {
  return Buffer.concat([
    Buffer.of(Number(timedOut)),
    Buffer.from(BigUint64Array.of(BigInt(startedAtMs), BigInt(endedAtMs)).buffer),
  ]);
}

test("the node's report decides about a time-out and the duration, however late it arrives", (t) => {
  const { pass, clock } = startRun(t);
  pass(9000);
  clock.take(times(false, 70_000, 70_400));
  assert.deepEqual(clock.complete(success), { ...success, startedAtMs: 0, endedAtMs: 400 });
  clock.take(times(true, 70_000, 71_000));
  assert.partialDeepStrictEqual(clock.complete(success), { outcome: "timeout", status: 124 });
});

test("the home node stops a job whose node has not enforced its limit", (t) => {
  const { pass, signals, clock } = startRun(t);
  pass(4999);
  assert.deepEqual([signals, clock.complete(success)], [[], success]);
  pass(3001);
  assert.deepEqual([signals, clock.complete(success)], [[15, 18, 9], { outcome: "timeout", status: 124 }]);
});
