import { describe, it } from "node:test";
import { testSeed } from "../support/general/seed.ts";
import { timeLimit } from "../support/general/time-limit.ts";
import { runJobCampaign } from "../support/jobs-campaign/campaign.ts";

// A seed spends most of its time waiting for an outage to pass, so several run at once.
describe("jobs keep their reservations and records through 13 steps", { concurrency: 3 }, () => {
  // To repeat a failed sequence first, set PROVISION_TEST_SEED to the seed in its message.
  for (let seed = testSeed; seed < testSeed + 10; seed++)
    it(`seed ${seed}`, timeLimit(1200), (t) => runJobCampaign(t, seed, 8));
});
