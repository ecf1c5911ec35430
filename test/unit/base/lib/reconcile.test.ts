import assert from "node:assert/strict";
import { test } from "node:test";
import { reconcile } from "../../../../server/base/lib/reconcile.ts";

/** Returns a function whose arguments are the inputs, and whose result is the number of runs. */
function counter() {
  let runs = 0;
  return reconcile<number, unknown[]>({ inputs: (...values) => values, run: () => (runs += 1) });
}

test("it runs again only when an input changes", () => {
  const runs = counter();
  assert.deepEqual([runs(1, "a"), runs(1, "a"), runs(1, "b"), runs(2, "b"), runs(2, "b")], [1, 1, 2, 3, 3]);
});

test("inputs are compared one by one, by identity and by count", () => {
  const runs = counter();
  assert.deepEqual([runs(1, 2), runs(2, 1), runs(2, 1, undefined), runs([]), runs([])], [1, 2, 3, 4, 5]);
});

test("invalidate causes one more run", () => {
  const runs = counter();
  runs();
  runs.invalidate();
  assert.deepEqual([runs(), runs()], [2, 2]);
});

test("a change during a run causes another run", () => {
  let revision = 0;
  const current = reconcile({
    inputs: () => [revision],
    run: () => (revision === 0 ? revision++ : revision),
  });
  assert.deepEqual([current(), current()], [0, 1]);
});

test("after a run that throws, the earlier inputs are applied again", () => {
  const applied: string[] = [];
  const apply = reconcile({
    inputs: (text: string) => [text],
    run: (text) => {
      applied.push(text);
      if (text === "bad") throw new Error("invalid");
    },
  });
  apply("good");
  assert.throws(() => apply("bad"), /invalid/);
  apply("good");
  assert.deepEqual(applied, ["good", "bad", "good"]);
});

test("callers share a pending run, and a rejected run is repeated", async () => {
  const results = [() => Promise.reject(new Error("busy")), () => Promise.resolve("done")];
  const current = reconcile({ inputs: () => [], run: () => results.shift()?.() });
  const pending = current();
  assert.equal(current(), pending);
  await assert.rejects(async () => pending, /busy/);
  assert.equal(await current(), "done");
});

test("the rejection of an older run does not discard a newer result", async () => {
  const older = Promise.withResolvers<string>();
  const current = reconcile({
    inputs: (revision: number) => [revision],
    run: (revision) => (revision === 1 ? older.promise : Promise.resolve("newer")),
  });
  const failing = current(1);
  const newer = current(2);
  older.reject(new Error("late"));
  await assert.rejects(failing, /late/);
  assert.equal(current(2), newer);
});
