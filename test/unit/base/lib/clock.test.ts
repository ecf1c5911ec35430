import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import {
  type ClockStep,
  monotonicClock,
  systemClock,
  watchClock,
} from "../../../../server/base/lib/clock.ts";

const hourMs = 3_600_000;
const startMs = Date.parse("2030-01-01T12:00:00Z");

function watched(t: TestContext, { isListening = true } = {}) {
  const time = { uptimeMs: 0, setByMs: 0 };
  t.mock.timers.enable({ apis: ["setInterval"] });
  t.mock.method(process, "uptime", () => time.uptimeMs / 1000);
  t.mock.method(Date, "now", () => startMs + time.uptimeMs + time.setByMs);
  const steps: ClockStep[] = [];
  const { notify, stop } = watchClock();
  const listen = (): void => notify([{ onClockStep: (step) => steps.push(step) }]);
  if (isListening) listen();
  t.after(stop);
  const pass = (ms: number): void => {
    time.uptimeMs += ms;
    t.mock.timers.tick(100);
  };
  return { time, steps, pass, listen, stop };
}

for (const byMs of [-2 * hourMs, 2 * hourMs]) {
  test(`a step of ${byMs} ms takes effect together with its listener, and keeps every age`, (t) => {
    const { time, steps, pass } = watched(t);
    pass(5000);
    const stampMs = systemClock.nowMs();
    time.setByMs = byMs;
    assert.equal(systemClock.nowMs(), stampMs);
    pass(3000);
    assert.deepEqual(
      steps.map((step) => step.byMs),
      [byMs],
    );
    assert.equal(systemClock.nowMs(), Date.now());
    assert.equal(systemClock.nowMs() - steps[0]!.move(stampMs), 3000);
    assert.equal(monotonicClock.nowMs(), 8000);
  });
}

test("a time from before the start moves only if it would be later than the start", (t) => {
  const { time, steps, pass } = watched(t);
  time.setByMs = -2 * hourMs;
  pass(100);
  assert.equal(steps[0]!.move(startMs - 3 * hourMs), startMs - 3 * hourMs);
  assert.equal(steps[0]!.move(startMs - hourMs), startMs - 2 * hourMs);
  const stampMs = systemClock.nowMs();
  time.setByMs = 0;
  pass(100);
  assert.equal(steps[1]!.move(startMs - 3 * hourMs), startMs - 3 * hourMs);
  assert.equal(steps[1]!.move(stampMs), startMs + 100);
});

test("a step before the listeners exist takes effect when they do", (t) => {
  const { time, steps, pass, listen } = watched(t, { isListening: false });
  time.setByMs = hourMs;
  pass(1000);
  assert.equal(systemClock.nowMs(), startMs + 1000);
  listen();
  pass(100);
  assert.equal(steps[0]!.byMs, hourMs);
  assert.equal(systemClock.nowMs(), Date.now());
});

test("a long pause and a small correction are not steps", (t) => {
  const { time, steps, pass } = watched(t);
  pass(hourMs);
  time.setByMs = -300;
  pass(100);
  assert.deepEqual(steps, []);
});

test("without a watch the system clock follows a step at once", (t) => {
  const { time, stop } = watched(t);
  stop();
  time.setByMs = hourMs;
  assert.equal(systemClock.nowMs(), startMs + hourMs);
});
