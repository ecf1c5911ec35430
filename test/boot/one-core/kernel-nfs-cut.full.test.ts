/** Linux clients that hold a lock on the kernel's NFS server. rack/locks.ts has the same scenarios for Ganesha. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { bundleDriver, jsonAfter, runInGuest } from "../../support/nfs/nfs-guest.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

test(
  "an idle client keeps its lock through a cut of 90 s and through restarts",
  timeLimit(1800),
  async (t) => {
    const mishaps = ["cut", "restart:0", "restart:50"];
    const output = await runInGuest(
      (directory) => bundleDriver("kernel-cut-driver.ts", join(directory, "driver.mjs")),
      `node /driver.mjs 120 ${mishaps.join(" ")} </dev/null`,
      850_000,
    );
    const results = jsonAfter(output, "lease 120 ") as Record<string, { pauseMs?: number }>;
    for (const mishap of mishaps) {
      const { pauseMs, ...outcome } = results[mishap] ?? {};
      assert.deepEqual(outcome, { isTaken: false, error: "", text: "before\nafter\n" }, mishap);
      if (pauseMs !== undefined) t.diagnostic(`${mishap}: files could be opened again after ${pauseMs} ms`);
    }
  },
);
