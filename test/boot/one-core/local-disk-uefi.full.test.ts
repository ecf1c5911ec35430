import { test } from "node:test";
import { bootsFromLocalDisk } from "../../support/local-disk.ts";

test(
  "boot=local: GRUB starts the system on the disk, and iPXE the next UEFI boot entry",
  { timeout: 1_800_000 },
  async (t) => {
    await bootsFromLocalDisk(t, [
      // iPXE returns to the firmware, which must try its next boot entry. OVMF puts all entries of a NIC before the disk.
      { loader: "ipxe", boots: "pxe", prints: "Start PXE over IPv6" },
      { loader: "grub", boots: "pxe" },
      { loader: "shim", boots: "secure" },
      { loader: "grub", boots: "http" },
    ]);
  },
);
