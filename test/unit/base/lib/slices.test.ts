import assert from "node:assert/strict";
import { test } from "node:test";
import { mapInSlices } from "../../../../server/base/lib/slices.ts";

test("a long loop lets other work run between its items", async (t) => {
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  let turns = 0;
  const seen = await mapInSlices(["a", "b", "c"], (item, at) => {
    nowMs += 100;
    setImmediate(() => (turns += 1));
    return `${item}${at} after ${turns}`;
  });
  assert.deepEqual(seen, ["a0 after 0", "b1 after 1", "c2 after 2"]);
});
