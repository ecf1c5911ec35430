import assert from "node:assert/strict";
import { test } from "node:test";
import { RepeatFilter } from "../../../common/repeat-filter.ts";

test("each key is allowed once per interval, and repeats do not extend the interval", () => {
  const filter = new RepeatFilter(1000);
  assert.deepEqual(
    [0, 500, 999, 1000, 1999].map((nowMs) => filter.allows("a", nowMs)),
    [true, false, false, true, false],
  );
  assert.equal(filter.allows("b", 1999), true);
});

test("setting the clock back does not silence a key", () => {
  const filter = new RepeatFilter(1000);
  filter.allows("a", 1_000_000);
  assert.equal(filter.allows("a", 0), true);
});

test("repeats are counted until the next line", () => {
  const filter = new RepeatFilter(1000);
  for (const nowMs of [0, 1, 2]) filter.allows("a", nowMs);
  assert.deepEqual([filter.startInterval("a", 1000), filter.startInterval("a", 2000)], [2, 0]);
});

test("no more keys than the limit are remembered", () => {
  const filter = new RepeatFilter(Infinity, 10);
  const keys = Array.from({ length: 1000 }, (_, key) => key);
  for (const key of keys) filter.allows(key, 0);
  assert.equal(keys.filter((key) => filter.isRepeat(key, 0)).length, 10);
});
