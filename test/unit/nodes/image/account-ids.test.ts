import assert from "node:assert/strict";
import { test } from "node:test";
import { planMoves } from "../../../../server/nodes/image/account-ids.ts";
import { fc } from "../../../support/fast-check.ts";

const ids = fc
  .tuple(
    fc.shuffledSubarray([..."abcdefg"]),
    fc.shuffledSubarray([100, 101, 102, 103, 997, 998, 999], { minLength: 7 }),
  )
  .map(([names, numbers]) => new Map(names.map((name, index) => [name, numbers[index]])));

test("every account gets its earlier ID unless a chosen one has it, and none shares or inherits one", () => {
  fc.assert(
    fc.property(ids, ids, fc.subarray([..."ab"]), (present, known, chosen) => {
      const moves = planMoves(present, known, (name) => chosen.includes(name));
      const result = new Map([...present].map(([name, id]) => [name, moves.get(id) ?? id]));
      const chosenIds = chosen.map((name) => present.get(name));
      assert.equal(new Set(result.values()).size, result.size);
      for (const [name, id] of result) {
        assert.ok(id >= 100 && id <= 999);
        if (chosen.includes(name)) assert.equal(id, present.get(name));
        else if (known.has(name) && !chosenIds.includes(known.get(name))) assert.equal(id, known.get(name));
        else assert.ok(![...known.values()].includes(id));
      }
    }),
  );
});
