import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { testSeed } from "../support/general/seed.ts";
import { readCorpus, runFuzz } from "./run.ts";
import { loadTargets } from "./targets.ts";
import { fullRun } from "../support/general/long-test.ts";

/** Inputs per target, including its corpus. `npm run fuzz` runs for any length of time. */
const executions = fullRun ? 20_000 : 3000;

for (const target of await loadTargets()) {
  const corpusDirectory = join(import.meta.dirname, "corpus", target.name);

  test(`${target.name}: its corpus and mutations of it, ${executions} inputs in all`, async () => {
    assert.ok(readCorpus(corpusDirectory).length > 0, "its corpus is kept");
    const { fault, ...outcome } = await runFuzz({
      target,
      budget: { executions },
      seed: testSeed,
      corpusDirectory,
      keeps: false,
    });
    assert.equal(
      fault,
      undefined,
      `seed ${testSeed}: ${fault?.kind} ${fault?.text} ${Buffer.from(fault?.bytes ?? []).toString("hex")}`,
    );
    assert.ok(outcome.executions >= executions);
  });
}
