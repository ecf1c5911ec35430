import { test } from "node:test";
import { bootsFromLocalDisk } from "../../support/local-disk.ts";

test("boot=local: iPXE starts the boot sector of the first disk", { timeout: 900_000 }, async (t) => {
  await bootsFromLocalDisk(t, [{ loader: "ipxe", boots: "bios" }]);
});
