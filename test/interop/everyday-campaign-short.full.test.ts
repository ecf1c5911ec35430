import { test } from "node:test";
import { runCampaign } from "../support/everyday-campaign/campaign.ts";
import { namespaceSite } from "../support/everyday-campaign/namespace-site.ts";
import { timeLimit } from "../support/general/time-limit.ts";

/** This seed selects the nodes, and the secret that is rotated. */
const seed = 2;

const tasks = [
  "renumber the nodes",
  "change an address",
  "reboot a node",
  "restart the head",
  "cut the head's power",
  "add a node",
  "restore across a rotation",
];

test("a short sequence of everyday tasks harms no running node", timeLimit(900), async (t) => {
  for await (const [title] of runCampaign(t, await namespaceSite(t), seed, tasks)) t.diagnostic(title);
});
