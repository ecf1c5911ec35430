import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClockStepListener, systemClock, watchClock } from "../../../server/base/lib/clock.ts";

/**
 * Stops the system clock and the monotonic clock, and watches them as a head does. Call it before the objects under test are created.
 * `t.mock.timers.tick` advances both clocks. The result sets only the system clock, and resolves when the listeners have been called.
 */
export function settableClock(
  t: TestContext,
): (byMs: number, listeners: readonly ClockStepListener[]) => Promise<void> {
  let bootMs = Date.now();
  t.mock.timers.enable({ apis: ["Date"], now: bootMs });
  t.mock.method(process, "uptime", () => (Date.now() - bootMs) / 1000);
  const watch = watchClock();
  t.after(watch.stop);
  return async (byMs, listeners) => {
    watch.notify(listeners);
    bootMs += byMs;
    t.mock.timers.setTime(Date.now() + byMs);
    while (systemClock.nowMs() !== Date.now()) await sleep(20);
  };
}
