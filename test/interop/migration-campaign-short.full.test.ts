import { testAgainstPlainRuns } from "../support/migration-campaign/campaign.ts";
import { workloads } from "../support/migration-campaign/workloads.ts";
import { testSeed } from "../support/general/seed.ts";

/** Needs root, cgroup v2, procps, python3 and sqlite3. The nodes have the programs of this machine, and Debian 13's CRIU. */
const variants = workloads.filter(({ inShortCampaign }) => inShortCampaign === true);

testAgainstPlainRuns({
  programs: () => Promise.resolve("/"),
  variants,
  seed: testSeed,
  roundSize: variants.length,
  drainsPerRound: 1,
  movesLeast: 1,
});
