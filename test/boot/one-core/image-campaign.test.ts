import { test } from "node:test";
import { runImageCampaign } from "../../support/images/image-campaign.ts";
import { longTest } from "../../support/general/long-test.ts";
import { testSeed } from "../../support/general/seed.ts";
import { openSmallImage } from "../../support/images/small-image.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

async function campaign(t, seed: number, count: number): Promise<void> {
  const small = await openSmallImage(temporaryDirectory(t));
  t.after(small.close);
  for (const step of await runImageCampaign(small, seed, count)) t.diagnostic(step);
}

test("a short sequence of image tasks matches the model", timeLimit(900), (t) => campaign(t, 4, 12));

longTest("120 image tasks match the model", timeLimit(5400), (t) => campaign(t, testSeed, 120));
