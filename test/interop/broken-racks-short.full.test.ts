import assert from "node:assert/strict";
import { resolve } from "node:path";
import { describe, it } from "node:test";
import { failuresOf, scriptedRacks, titleOf } from "../support/broken-racks/catalogue.ts";
import { healthyRacks } from "../support/broken-racks/healthy-racks.ts";
import { runHealthy, runRack } from "../support/broken-racks/run.ts";
import { timeLimit } from "../support/general/time-limit.ts";

const product = { checkout: resolve(import.meta.dirname, "../..") };

/** The short part of the catalogue, which needs no emulator. `scripts/broken-racks` runs all of it, and prints the score. */
describe("a node boots, or why names the true cause", { concurrency: true }, () => {
  // Heads start one at a time, and these racks run for more than a minute.
  for (const rack of healthyRacks) {
    it(`No alarm: ${titleOf(rack)}`, timeLimit(900), async () => {
      assert.deepEqual(await runHealthy(product, rack), []);
    });
  }

  for (const rack of scriptedRacks) {
    it(titleOf(rack), timeLimit(900), async () => {
      assert.equal(failuresOf(await runRack(product, rack)), "");
    });
  }
});
