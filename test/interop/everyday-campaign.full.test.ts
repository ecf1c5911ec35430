import { test } from "node:test";
import { runCampaign } from "../support/everyday-campaign/campaign.ts";
import { namespaceSite } from "../support/everyday-campaign/namespace-site.ts";
import { testSeed } from "../support/general/seed.ts";
import { timeLimit } from "../support/general/time-limit.ts";

// To repeat a failed sequence first, set PROVISION_TEST_SEED to the seed in its message.
for (let seed = testSeed; seed < testSeed + 5; seed++) {
  test(`100 everyday tasks harm no agent in a namespace (seed ${seed})`, timeLimit(3600), async (t) => {
    for await (const [title] of runCampaign(t, await namespaceSite(t), seed, 100)) t.diagnostic(title);
  });
}
