/** A node's ledger on a file system that fills up. Needs root. */
import assert from "node:assert/strict";
import { mkdtempSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { execa } from "execa";
import { until } from "../support/general/until.ts";
import { testLedger } from "../support/jobs/submitted-jobs.ts";

test("a node takes a detached job only if its record will survive a restart on a full file system", async (t) => {
  const run = mkdtempSync(join(tmpdir(), "full-run-"));
  await execa("mount", ["-t", "tmpfs", "-o", "size=256k", "none", run]);
  t.after(async () => {
    await execa("umount", [run]);
    rmdirSync(run);
  });
  const [file, filler] = [join(run, "records"), join(run, "filler")];
  const ledger = testLedger("n002", file);
  assert.ok(ledger.canAdopt());
  assert.throws(() => writeFileSync(filler, Buffer.alloc(1 << 20)), /ENOSPC/);
  // These records need several pages.
  const ids = Array.from({ length: 10 }, (_, index) => `n001:${index}`);
  const job = { command: ["x".repeat(900)], nodes: [], handovers: 0, submittedAtMs: 0, detached: true };
  for (const id of ids) ledger.adopt({ ...job, id, key: id });
  assert.equal(ledger.canAdopt(), false);

  const restarted = testLedger("n002", file);
  assert.deepEqual(
    restarted.entries().map((entry) => entry.job.id),
    ids,
  );
  assert.equal(restarted.canAdopt(), false);
  rmSync(filler);
  await until("it takes jobs again", () => restarted.canAdopt());
});
