import { test } from "node:test";
import { runCampaign } from "../support/everyday-campaign/campaign.ts";
import { labSite } from "../support/everyday-campaign/lab-site.ts";
import { testSeed } from "../support/general/seed.ts";
import { timeLimit } from "../support/general/time-limit.ts";

test(
  "40 everyday tasks harm neither of two booted nodes, nor the RAID of one",
  timeLimit(7200),
  async (t) => {
    for await (const [title] of runCampaign(t, await labSite(t), testSeed, 40)) t.diagnostic(title);
  },
);
