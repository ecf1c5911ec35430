import { test } from "node:test";
import { runImageCampaign } from "../../support/images/image-campaign.ts";
import { testSeed } from "../../support/general/seed.ts";
import { openSmallImage } from "../../support/images/small-image.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

test("120 image tasks match the model", timeLimit(5400), async (t) => {
  const small = await openSmallImage(temporaryDirectory(t));
  t.after(small.close);
  for (const step of await runImageCampaign(small, testSeed, 120)) t.diagnostic(step);
});
