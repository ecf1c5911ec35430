import { test } from "node:test";
import { bootsFromLocalDisk } from "../../support/lab/local-disk.ts";
import { timeLimit } from "../../support/general/time-limit.ts";

test("boot=local: iPXE starts the boot sector of the first disk", timeLimit(900), async (t) => {
  await bootsFromLocalDisk(t, [{ loader: "ipxe", boots: "bios" }]);
});
