import assert from "node:assert/strict";
import { resolve } from "node:path";
import { describe, it } from "node:test";
import { failuresOf, scriptedHealthy, scriptedRacks } from "../support/broken-racks/catalogue.ts";
import { runHealthy, runRack } from "../support/broken-racks/run.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const product = { checkout: resolve(import.meta.dirname, "../..") };

/** The part of the catalogue that boots no kernel. `scripts/broken-racks` runs all of it, and prints the score. */
describe("a node boots, or why names the true cause", { concurrency: true }, () => {
  for (const rack of scriptedRacks) {
    it(rack.length === 1 ? rack[0].title : "Faults of one machine or port", timeLimit(900), async () => {
      assert.equal(failuresOf(await runRack(product, rack)), "");
    });
  }

  for (const healthy of scriptedHealthy) {
    it(`No alarm: ${healthy.title}`, timeLimit(900), async () => {
      assert.deepEqual(await runHealthy(product, healthy), []);
    });
  }
});
