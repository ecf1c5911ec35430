import assert from "node:assert/strict";
import { test } from "node:test";
import { mayBeRunning } from "../../../../server/state/model/root-readers.ts";

test("a lost node counts as running for an hour, because it may be waiting for the NFS server", () => {
  const lost = { phase: "lost", phaseSinceMs: 0 } as const;
  assert.equal(mayBeRunning(lost, 59 * 60_000), true);
  assert.equal(mayBeRunning(lost, 60 * 60_000), false);
  assert.equal(mayBeRunning({ phase: "up", phaseSinceMs: 0 }, 60 * 60_000), true);
  assert.equal(mayBeRunning({ phase: "down", phaseSinceMs: 0 }, 0), false);
});
