import type { HardwareIdentifiers } from "../../../common/hardware-identifiers.ts";

/** The hardware for which a small initrd is made. `drivers` are those of the NICs. Each list is sorted. */
export type BootHardware = HardwareIdentifiers & { drivers: readonly string[] };

/** An initrd with the drivers and microcode for one kind of hardware. `id` is a hash of its contents in decimal digits. */
export type SmallInitrd = { id: string; path: string; bytes: number };

/** The head stores this record to choose a node's initrd. */
export type InitrdRecord = {
  hardware: BootHardware;
  macs: readonly string[];
  /** Set from the start of a small initrd until the node reports. It becomes `whole` when the next boot starts with the whole initrd. */
  attempt?: "small" | "whole" | undefined;
  /** The number of boots in a row whose small initrd did not come up. */
  failures?: number | undefined;
  /** The image version (`name@version`) for which the head has stopped trying small initrds. */
  wholeFor?: string | undefined;
  /** Why the latest boot got the whole initrd, if the hardware was the reason. */
  note?: string | undefined;
};
