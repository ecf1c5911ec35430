import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import { test, type TestContext } from "node:test";
import timers, { setImmediate } from "node:timers/promises";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { every } from "../../../../server/base/os/every.ts";

const quiet = { log: silentLog, failure: "cannot work" };

/** Replaces the timers and the monotonic clock. Returns a function that lets time pass in steps of 10 ms. */
function fakeTime(t: TestContext): (ms: number) => Promise<void> {
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.timers.reset();
    syncBuiltinESMExports();
  });
  return async (ms) => {
    await setImmediate();
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      nowMs += 10;
      t.mock.timers.tick(10);
      await setImmediate();
    }
  };
}

for (const [name, timing, runMs, expected] of [
  ["an interval counts from start to start", { intervalMs: 100 }, 30, [100, 200, 300, 400]],
  ["a start is skipped while the previous run lasts", { intervalMs: 100 }, 130, [100, 300]],
  ["a pause counts from the end of a run", { pauseMs: 100 }, 30, [100, 230, 360]],
  ["the first run can start at once", { pauseMs: 100, now: true }, 30, [0, 130, 260, 390]],
] as const) {
  test(name, async (t) => {
    const pass = fakeTime(t);
    const starts: number[] = [];
    every({ ...timing, ...quiet }, async () => {
      starts.push(performance.now());
      await timers.setTimeout(runMs);
    });
    await pass(450);
    assert.deepEqual(starts, expected);
  });
}

test("a pause can depend on the result, which a failed run does not have", async (t) => {
  const pass = fakeTime(t);
  const starts: number[] = [];
  every({ pauseMs: (result = 50) => result, ...quiet }, () => {
    if (starts.push(performance.now()) === 2) throw new Error("broken");
    return 20;
  });
  await pass(140);
  assert.deepEqual(starts, [50, 70, 120, 140]);
});

test("an error is logged again only if it changes or follows a success", async (t) => {
  const pass = fakeTime(t);
  const error = t.mock.fn();
  const outcomes = ["a", "a", "b", "b", undefined, "b"];
  const loop = every({ ...quiet, intervalMs: 10, log: { error } }, async () => {
    const message = outcomes.shift();
    if (message !== undefined) throw new Error(message);
  });
  await pass(60);
  assert.deepEqual(
    error.mock.calls.map((call) => call.arguments),
    ["a", "b", "b"].map((message) => [{ error: message }, "cannot work"]),
  );
  assert.equal(loop.error(), "b");
  await pass(10);
  assert.equal(loop.error(), undefined);
});

test("stop aborts the run and waits for it, and the resulting error is not logged", async (t) => {
  const error = t.mock.fn();
  const release = Promise.withResolvers<void>();
  const events: string[] = [];
  const loop = every({ ...quiet, pauseMs: 1, now: true, log: { error } }, async (signal) => {
    await release.promise;
    events.push("run ended");
    signal.throwIfAborted();
    events.push("not aborted");
  });
  const stopped = loop.stop().then(() => events.push("stopped"));
  await setImmediate();
  release.resolve();
  await stopped;
  assert.deepEqual(events, ["run ended", "stopped"]);
  assert.equal(error.mock.callCount(), 0);
});

test("stop does not wait for the next run, and a signal also ends the loop", async (t) => {
  const pass = fakeTime(t);
  const work = t.mock.fn();
  await every({ intervalMs: 100, ...quiet }, work).stop();
  every({ intervalMs: 100, now: true, signal: AbortSignal.abort(), ...quiet }, work);
  const stopping = new AbortController();
  every({ intervalMs: 100, signal: stopping.signal, ...quiet }, work);
  await pass(150);
  stopping.abort();
  await pass(300);
  assert.equal(work.mock.callCount(), 1);
});
