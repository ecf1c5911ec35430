import assert from "node:assert/strict";
import { test } from "node:test";
import type { RootCopyReport } from "../../../../common/root-disk.ts";
import { rootNotes, storageWord } from "../../../../server/state/model/storage-word.ts";
import { storageFindings } from "../../../support/nodes/problem-texts.ts";

const onNfs = (next: RootCopyReport) => ({
  arrays: [],
  refusals: [],
  root: { source: "nfs" as const, notes: ["this boot uses NFS"], next },
});

test("a boot from NFS is explained, but is no problem that would stop a reboot in waves", () => {
  const state = onNfs({ image: "os@1", state: "fetching", percent: 45 });
  assert.deepEqual(storageFindings(state), []);
  assert.deepEqual(rootNotes(state), [
    "root=disk: this boot uses NFS",
    "root=disk: os@1 is being fetched: 45%",
  ]);
  assert.equal(storageWord(state), "fetching root 45%");
});

test("a copy that cannot be stored is a problem", () => {
  const state = onNfs({ image: "os@1", state: "failed", error: "not enough space" });
  assert.deepEqual(storageFindings(state), ["root=disk: os@1 is not on the disk: not enough space"]);
  assert.equal(storageWord(state), "refused root");
});
