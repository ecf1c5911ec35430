import { test } from "node:test";
import { runSequence } from "../../support/raid-campaign/campaign.ts";
import { StorageGuest } from "../../support/storage/storage-guest.ts";
import { temporaryDirectory } from "../../support/general/temporary.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

/** This seed cuts the power during the first sync of a RAID 5, and then drops two of its disks. */
const seed = 56;

test("a short sequence of faults loses no data on the real kernel", timeLimit(600), async (t) => {
  const guest = await StorageGuest.create(temporaryDirectory(t));
  const { lines } = await runSequence(guest, seed, 2);
  for (const line of lines) t.diagnostic(line);
});
