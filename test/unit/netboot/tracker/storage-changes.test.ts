import assert from "node:assert/strict";
import { test } from "node:test";
import type { ArrayReport } from "../../../../common/contract.ts";
import { storageWord } from "../../../../server/state/model/storage-word.ts";
import { storageFindings } from "../../../support/nodes/problem-texts.ts";
import { storageChanges } from "../../../../server/netboot/tracker/storage-changes.ts";

const safe: ArrayReport = {
  name: "safe",
  level: 5,
  state: "clean",
  devices: 3,
  working: 3,
  bytes: 1e9,
  created: false,
};
const standing = (array: Partial<ArrayReport>, refusals: { subject: string; reason: string }[] = []) => ({
  arrays: [{ ...safe, ...array }],
  refusals,
  unmounted: [],
});

test("an array's creation, degradation, rebuild and failure each produce one event", () => {
  const reports = [
    standing({ created: true, state: "building", percent: 4 }),
    standing({ created: true, state: "building", percent: 50 }),
    standing({ created: true }),
    standing({}),
    standing({ state: "degraded", working: 2 }),
    standing({ state: "rebuilding", working: 2, percent: 1 }),
    standing({ state: "rebuilding", working: 2, percent: 80 }),
    standing({}),
    standing({ state: "checking" }),
    standing({ state: "absent", working: 0 }),
    standing({}),
  ];
  const seen = reports.flatMap((after, index) =>
    storageChanges(reports[index - 1], after).map(({ change }) => change),
  );
  assert.deepEqual(seen, ["created", "degraded", "rebuilding", "rebuilt", "failed"]);
});

test("a refusal is reported once, and again if its reason changes", () => {
  const refusal = { subject: "disk sdb", reason: "it holds ext4" };
  const [first] = storageChanges(undefined, standing({}, [refusal]));
  assert.deepEqual(first, { change: "refused", message: "disk sdb: it holds ext4" });
  assert.deepEqual(storageChanges(standing({}, [refusal]), standing({}, [refusal])), []);
  assert.equal(
    storageChanges(standing({}, [refusal]), standing({}, [{ ...refusal, reason: "gone" }])).length,
    1,
  );
});

test("the storage summary shows the most severe state", () => {
  assert.equal(storageWord(standing({})), "ok");
  assert.equal(storageWord(standing({ state: "rebuilding", percent: 45 })), "rebuilding safe 45%");
  const refused = [{ subject: "disk sdb", reason: "it holds ext4" }];
  assert.equal(storageWord(standing({ state: "building" }, refused)), "refused");
  assert.equal(storageWord(standing({ state: "degraded", working: 2 }, refused)), "degraded safe");
  assert.deepEqual(storageFindings(standing({ state: "degraded", working: 2 }, refused)), [
    "array safe: level 5, degraded, 2 of 3 disks",
    "disks: disk sdb: it holds ext4",
  ]);
});
