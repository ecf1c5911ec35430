import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { callAt, everyTick, nextTick, tickAfter } from "../../../../agent/lib/tick.ts";
import { mockTicks } from "../../../support/general/mock-ticks.ts";

test("the next tick is never later than the period, and stays on its schedule if a timer is a little early", () => {
  const ticks = [1999, 2000, 2003, 2900].map((fromMs) => tickAfter(fromMs, 2000));
  assert.deepEqual(ticks, [4000, 4000, 4000, 4000]);
  assert.deepEqual([tickAfter(2100, 250), tickAfter(2100, 500), tickAfter(3000, 1250)], [2250, 2500, 4250]);
});

test("work with different periods and starts needs one timer a second", (t) => {
  const pass = mockTicks(t);
  const started = t.mock.method(globalThis, "setTimeout");
  const calls = new Map<number, number[]>();
  const stops = [1000, 2000, 5000].map((periodMs) => {
    pass(170);
    calls.set(periodMs, []);
    return everyTick(periodMs, () => calls.get(periodMs)?.push(performance.now()));
  });
  pass(10_000);
  for (const stop of stops) stop();
  pass(5000);
  assert.equal(calls.get(1000)?.length, 10);
  assert.deepEqual(calls.get(2000), [2000, 4000, 6000, 8000, 10_000]);
  assert.deepEqual(calls.get(5000), [5000, 10_000]);
  // Three more timers were waiting for the seconds 11, 12 and 15.
  assert.equal(started.mock.callCount(), 10 + 3);
});

test("a cancelled call leaves the others of its tick alone, even if one of them cancels it", (t) => {
  const pass = mockTicks(t);
  const called: string[] = [];
  callAt(1000, () => called.push("first"))();
  callAt(1000, () => cancel());
  const cancel = callAt(1001, () => called.push("second"));
  callAt(999, () => called.push("third"));
  pass(1000);
  assert.deepEqual(called, ["third"]);
});

test("a step can stop its own repetition", (t) => {
  const pass = mockTicks(t);
  const step = t.mock.fn(() => stop());
  const stop: () => void = everyTick(500, step);
  pass(2000);
  assert.equal(step.mock.callCount(), 1);
});

test("a pause ends at its tick or with its signal, and leaves no listener", async (t) => {
  const pass = mockTicks(t);
  const stop = new AbortController();
  const [short, long] = [nextTick(1000, stop.signal), nextTick(5000, stop.signal)];
  pass(1000);
  await short;
  assert.equal(getEventListeners(stop.signal, "abort").length, 1);
  stop.abort();
  await assert.rejects(long, { name: "AbortError" });
  await assert.rejects(nextTick(1000, stop.signal), { name: "AbortError" });
});
