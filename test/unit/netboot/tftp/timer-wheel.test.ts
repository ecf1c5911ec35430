import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { fc } from "../../../support/general/fast-check.ts";
import { type Sleeper, TimerWheel } from "../../../../server/netboot/tftp/timer-wheel.ts";

const turnMs = 5;

function wheelOf(t: TestContext) {
  t.mock.timers.reset();
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let nowMs = 1000.5;
  const wheel = new TimerWheel({ nowMs: () => nowMs }, turnMs);
  return {
    wheel,
    nowMs: () => nowMs,
    pass: (ms: number) => {
      for (let step = 0; step < ms; step += 1) {
        nowMs += 1;
        t.mock.timers.tick(1);
      }
    },
    /** Advances the time in a single step, as if the process had been stopped or the machine suspended. */
    jump: (ms: number) => {
      nowMs += ms;
      t.mock.timers.tick(ms);
    },
    sleeper: (): Sleeper & { wokenAtMs: number[] } => {
      const wokenAtMs: number[] = [];
      return { wheelTurn: undefined, wokenAtMs, wake: (atMs) => wokenAtMs.push(atMs) };
    },
  };
}

test("each timer fires once, at or shortly after its deadline", (t) => {
  fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 4000 }), { minLength: 1, maxLength: 40 }), (waits) => {
      const { wheel, nowMs, pass, sleeper } = wheelOf(t);
      const startMs = nowMs();
      const sleepers = waits.map((waitMs) => {
        const each = sleeper();
        wheel.wakeAt(each, startMs + waitMs);
        return each;
      });
      pass(4020);
      for (const [index, { wokenAtMs }] of sleepers.entries()) {
        const late = (wokenAtMs[0] ?? Number.NaN) - startMs - (waits[index] ?? 0);
        assert.equal(wokenAtMs.length, 1);
        assert.ok(late >= 0 && late <= 2 * turnMs + 1, `${late} ms late for ${waits[index]}`);
      }
      wheel.stop();
    }),
    { numRuns: 20 },
  );
});

test("a timer with two deadlines fires once, at the earlier deadline", (t) => {
  const { wheel, nowMs, pass, sleeper } = wheelOf(t);
  const startMs = nowMs();
  const putOff = sleeper();
  const hurried = sleeper();
  wheel.wakeAt(putOff, startMs + 100);
  wheel.wakeAt(putOff, startMs + 500);
  wheel.wakeAt(hurried, startMs + 500);
  wheel.wakeAt(hurried, startMs + 100);
  pass(120);
  assert.deepEqual([putOff.wokenAtMs.length, hurried.wokenAtMs.length], [1, 1]);
  pass(1000);
  assert.deepEqual([putOff.wokenAtMs.length, hurried.wokenAtMs.length], [1, 1]);
});

test("a distant deadline or a long process pause does not lose a timer", (t) => {
  const { wheel, nowMs, pass, jump, sleeper } = wheelOf(t);
  const far = sleeper();
  wheel.wakeAt(far, nowMs() + 60_000);
  pass(5120);
  // A deadline beyond the range of the timer wheel fires early.
  assert.equal(far.wokenAtMs.length, 1);
  const near = sleeper();
  wheel.wakeAt(near, nowMs() + 50);
  wheel.wakeAt(far, nowMs() + 5000);
  jump(100_000);
  assert.deepEqual([near.wokenAtMs.length, far.wokenAtMs.length], [1, 2]);
});

test("a repeating timer keeps firing after a long process pause", (t) => {
  const { wheel, nowMs, pass, jump } = wheelOf(t);
  const sleepers = [10, 400, 5000].map((waitMs) => {
    const wokenAtMs: number[] = [];
    const each: Sleeper = {
      wheelTurn: undefined,
      wake: (atMs) => {
        wokenAtMs.push(atMs);
        wheel.wakeAt(each, atMs + 1000);
      },
    };
    wheel.wakeAt(each, nowMs() + waitMs);
    return wokenAtMs;
  });
  jump(100_000);
  pass(3100);
  for (const wokenAtMs of sleepers) assert.equal(wokenAtMs.length, 4);
});

test("a repeating timer fires until the timer wheel stops", (t) => {
  const { wheel, pass, nowMs } = wheelOf(t);
  let woken = 0;
  const often: Sleeper = {
    wheelTurn: undefined,
    wake: (atMs) => {
      woken += 1;
      wheel.wakeAt(often, atMs + 10);
    },
  };
  wheel.wakeAt(often, nowMs() + 10);
  pass(200);
  assert.ok(woken >= 12 && woken <= 20, `${woken}`);
  const before = woken;
  wheel.stop();
  pass(200);
  assert.equal(woken, before);
});
