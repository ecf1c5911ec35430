import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fc } from "../../../support/fast-check.ts";
import { foldMembers, foldOutputs } from "../../../../agent/jobs/fold.ts";
import { namesInRange, UnknownMembers } from "../../../../agent/jobs/member-range.ts";
import { testMember } from "../../../support/peer-pair.ts";

const members = [
  testMember(0),
  ...[1, 2, 3, 4, 12].map((id) => testMember(id, { groups: id % 2 === 0 ? ["even", "all-even"] : [] })),
];

describe("a range of members", () => {
  it("names them once each, in the order they are said", () => {
    assert.deepEqual(namesInRange("n003,n[001-002,012],n003", members), ["n003", "n001", "n002", "n012"]);
    assert.deepEqual(namesInRange("@even", members), ["n002", "n004", "n012"]);
    assert.deepEqual(namesInRange("head, n001", members), ["head", "n001"]);
    for (const word of ["all", "@all", "@*"]) assert.equal(namesInRange(word, members).length, 5, word);
  });

  it("says who is not there, all at once", () => {
    assert.throws(() => namesInRange("n001,x,n[005-006],@none", members), {
      name: "UnknownMembers",
      message: "there is no x, n005, n006, @none",
    });
  });

  it("is refused where it is none", () => {
    for (const text of ["", ",", "n[", "n]1", "n[1-]", "n[a]", "n[3-1]", "n[0-99999999]", "n[1][1-999999]"])
      assert.throws(() => namesInRange(text, members), UnknownMembers, text);
  });

  it("is what names are folded to", () => {
    const some = fc.uniqueArray(fc.integer({ min: 1, max: 999 }), { minLength: 1, maxLength: 30 });
    fc.assert(
      fc.property(some, (ids) => {
        const all = ids.map((id) => testMember(id));
        const names = all.map(({ name }) => name);
        assert.deepEqual(namesInRange(foldMembers(names), all).toSorted(), names.toSorted());
      }),
    );
    assert.equal(foldMembers(["n003", "n001", "n002", "n007", "head"]), "n[001-003,007],head");
  });
});

describe("outputs of many nodes", () => {
  it("are shown once where they are equal, below the names", () => {
    const outputs = [
      { name: "n001", text: "a\n" },
      { name: "n002", text: "" },
      { name: "n003", text: "b" },
      { name: "n004", text: "a\n" },
    ];
    const bar = "---------------";
    assert.equal(foldOutputs(outputs), `${bar}\nn[001,004] (2)\n${bar}\na\n${bar}\nn003\n${bar}\nb\n`);
  });
});
