import { test } from "node:test";
import { runCampaign } from "../support/everyday-campaign/campaign.ts";
import { namespaceSite } from "../support/everyday-campaign/namespace-site.ts";
import { timeLimit } from "../support/time-limit.ts";

/** This seed renumbers running nodes, changes an address, replaces the head, adds a node and restarts the head. */
const seed = 2;

test("a short sequence of everyday tasks harms no running node", timeLimit(900), async (t) => {
  for await (const [title] of runCampaign(t, await namespaceSite(t), seed, 8)) t.diagnostic(title);
});
