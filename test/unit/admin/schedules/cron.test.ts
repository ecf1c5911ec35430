// This file needs its own process, because it sets the time zone.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { cronPatterns } from "../../../../server/state/config/cron.ts";
import { scheduleCron } from "../../../../server/admin/schedules/cron.ts";
import { silentLog } from "../../../../server/base/lib/log.ts";
import { WorkMonitor } from "../../../../server/base/lib/work-monitor.ts";

// Daylight saving time skips 03:00 to 04:00 on 2027-03-28, and repeats that hour on 2027-10-31.
process.env["TZ"] = "Europe/Helsinki";

/** Starts a schedule, and returns a function that sets the clock and tells how often the task ran then. */
function scheduled(t: TestContext, expression: string, start: string): (time: string) => number {
  t.mock.timers.enable({ apis: ["Date"], now: Date.parse(start) });
  // Mock timers follow the mock date, but real ones ignore changes of the clock.
  const interval = t.mock.method(globalThis, "setInterval", () => undefined);
  let runs = 0;
  const schedule = scheduleCron(expression, async () => void (runs += 1), {
    log: silentLog,
    failure: "cannot run",
  });
  const tick = interval.mock.calls[0]?.arguments[0] as () => void;
  t.after(() => schedule.destroy());
  return (time) => {
    runs = 0;
    t.mock.timers.setTime(Date.parse(time));
    tick();
    tick();
    return runs;
  };
}

/** Returns the days of February 2027, which starts on a Monday, on which the task runs at 03:00. */
function daysOf(t: TestContext, expression: string): number[] {
  const at = scheduled(t, expression, "2027-01-31T12:00");
  const days = Array.from({ length: 28 }, (_, index) => index + 1);
  return days.filter((day) => at(`2027-02-${String(day).padStart(2, "0")}T03:00`) === 1);
}

for (const [expression, days] of [
  ["0 3 1 * 0", [1, 7, 14, 21, 28]],
  ["0 3 7 * sun", [7, 14, 21, 28]],
  ["0\t3 * * 7", [7, 14, 21, 28]],
  ["0 3 */2 * 0", [7, 21]],
  ["0 3 31 2 1", [1, 8, 15, 22]],
  ["0 0 3 2 * 6", [2, 6, 13, 20, 27]],
] as const) {
  test(`${JSON.stringify(expression)} runs on the days on which cron runs it`, (t) => {
    assert.deepEqual(daysOf(t, expression), days);
  });
}

test("invalid expressions have no pattern", () => {
  for (const expression of ["", "@reboot", "0 3 32 * 0", "0 3 1 13 0", "0 3 1 * 9", "0 3 30 2 *"])
    assert.deepEqual(cronPatterns(expression), [], expression);
});

test("a run that is late is not dropped", (t) => {
  const at = scheduled(t, "17 3 * * *", "2027-02-01T03:16:59");
  assert.equal(at("2027-02-01T03:19:30"), 1);
});

test("the schedule continues after the clock is set back by 400 days", (t) => {
  const at = scheduled(t, "17 3 * * *", "2028-03-07T12:00");
  assert.deepEqual([at("2027-02-01T03:00"), at("2027-02-01T03:17")], [0, 1]);
});

test("a time that daylight saving skips runs after the change", (t) => {
  const at = scheduled(t, "17 3 * * *", "2027-03-28T02:59+02:00");
  assert.equal(at("2027-03-28T04:00+03:00"), 1);
});

test("a time that daylight saving repeats runs once", (t) => {
  const at = scheduled(t, "17 3 * * *", "2027-10-31T03:00+03:00");
  const times = ["03:17+03:00", "03:59+03:00", "03:00+02:00", "03:17+02:00"];
  assert.deepEqual(
    times.map((time) => at(`2027-10-31T${time}`)),
    [1, 0, 0, 0],
  );
});

test("a task that rejects is failing work until its next success", async (t) => {
  t.mock.timers.enable({ apis: ["Date", "setInterval"], now: Date.parse("2027-02-01T12:00") });
  const monitor = new WorkMonitor();
  const log = { ...silentLog, reportsTo: monitor };
  const results = [() => Promise.reject(new Error("no space")), async () => {}];
  const schedule = scheduleCron("* * * * * *", () => results.shift()(), { log, failure: "cannot run" });
  t.after(() => schedule.destroy());
  for (const errors of [["no space"], []]) {
    t.mock.timers.tick(1000);
    await new Promise(setImmediate);
    assert.deepEqual(
      [...monitor.failing].map(({ error }) => error),
      errors,
    );
  }
});
