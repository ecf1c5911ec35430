import { test } from "node:test";
import { runImageCampaign } from "../../support/images/image-campaign.ts";
import { openSmallImage } from "../../support/images/small-image.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

test("a short sequence of image tasks matches the model", timeLimit(900), async (t) => {
  const small = await openSmallImage(temporaryDirectory(t));
  t.after(small.close);
  for (const step of await runImageCampaign(small, 4, 12)) t.diagnostic(step);
});
