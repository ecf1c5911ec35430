import { test } from "node:test";
import { runSequence } from "../../support/raid-campaign/campaign.ts";
import { testSeed } from "../../support/general/seed.ts";
import { StorageGuest } from "../../support/storage/storage-guest.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

// To repeat a failed sequence first, set PROVISION_TEST_SEED to the seed in its message.
test("200 faults, 30 of them power cuts, lose no data on the real kernel", timeLimit(7200), async (t) => {
  const guest = await StorageGuest.create(temporaryDirectory(t));
  const all: string[] = [];
  const cuts = (): number => all.filter((kind) => kind === "power cut").length;
  for (let seed = testSeed; all.length < 200 || cuts() < 30; seed++) {
    all.push(...(await runSequence(guest, seed, 20)).faults);
    t.diagnostic(`after seed ${seed}: ${all.length} faults, ${cuts()} power cuts`);
  }
});
