import { testAgainstMake } from "../support/make-campaign/campaign.ts";
import { testSeed } from "../support/general/seed.ts";

/** Needs root, cgroup v2, make, sqlite3, ccache and a C compiler. To repeat a seed of the long campaign, set PROVISION_TEST_SEED to it. */
testAgainstMake(testSeed, 8);
