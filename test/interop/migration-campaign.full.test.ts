import { testAgainstPlainRuns } from "../support/migration-campaign/campaign.ts";
import { debianPrograms } from "../support/migration-campaign/programs.ts";
import { variantsOf } from "../support/migration-campaign/workload.ts";
import { workloads } from "../support/migration-campaign/workloads.ts";
import { testSeed } from "../support/general/seed.ts";

/** Runs every program in the table of docs/migration.md, and every remedy there. */
testAgainstPlainRuns({
  programs: debianPrograms,
  variants: workloads.flatMap(variantsOf),
  seed: testSeed,
  roundSize: 7,
  drainsPerRound: 2,
  movesLeast: 200,
});
