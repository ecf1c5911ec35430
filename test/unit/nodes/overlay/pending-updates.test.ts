import assert from "node:assert/strict";
import { test } from "node:test";
import { updateOf } from "../../../../server/nodes/overlay/files/manifest.ts";
import { publicFile } from "../../../../server/nodes/overlay/files/overlay-file.ts";
import { PendingUpdates } from "../../../../server/nodes/overlay/pending-updates.ts";

const ids = [1, 2, 3, 4];

function keptWith(contentOf: () => Uint8Array): number[] {
  const pending = new PendingUpdates(25_000);
  for (const id of ids)
    pending.keep(id, updateOf([{ ...publicFile("/etc/x", contentOf()), live: true }], []));
  return ids.filter((id) => pending.take(id) !== undefined);
}

test("the oldest updates are dropped when the contents exceed the budget", () => {
  assert.deepEqual(
    keptWith(() => new Uint8Array(10_000)),
    [3, 4],
  );
});

test("a content that nodes share counts once", () => {
  const shared = new Uint8Array(10_000);
  assert.deepEqual(
    keptWith(() => shared),
    ids,
  );
});
