import assert from "node:assert/strict";
import { test } from "node:test";
import type { KeptKeys } from "../../../../server/state/model/trust.ts";
import {
  acceptedKeys,
  formerKeyMs,
  forMembers,
  usingNextKey,
  withNextKey,
  withoutFormerKeys,
} from "../../../../server/nodes/trust/gossip-keys.ts";

const first = forMembers({ keys: [], members: "" }, "0 1 2", 0);
const ids = (kept: KeptKeys, nowMs = 0): number[] => acceptedKeys(kept, nowMs).keys.map(({ id }) => id);

test("each step of a rotation can be repeated, and the old key lasts until the last one", () => {
  const announced = withNextKey(first);
  assert.deepEqual(withNextKey(announced), announced);
  const switched = usingNextKey(announced);
  assert.deepEqual(usingNextKey(switched), switched);
  assert.deepEqual(
    [announced, switched, withoutFormerKeys(switched)].map((kept) => ids(kept, 10 * formerKeyMs)),
    [[1, 2], [2, 1], [2]],
  );
});

test("an announced key survives a new member, but is never used after a member was removed", () => {
  const announced = withNextKey(first);
  assert.deepEqual(ids(forMembers(announced, "0 1 2 3", 0)), [1, 2]);
  const switched = usingNextKey(forMembers(announced, "0 1", 0));
  assert.deepEqual([ids(switched), ids(switched, formerKeyMs)], [[3, 1], [3]]);
});
