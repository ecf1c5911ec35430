import { testAgainstMake } from "../support/make-campaign/campaign.ts";
import { testSeed } from "../support/general/seed.ts";

/** Compares 300 builds, two for each seed. The seeds differ from those of the short campaign. */
testAgainstMake(testSeed * 1000, 150);
