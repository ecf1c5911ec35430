import type { DiskContent, WipeOrder } from "../../common/contract.ts";

/** An order to empty disks of a node, from the administrator's word to the node's. */
export type WipeState = WipeOrder & {
  orderedAtMs: number;
  /** The boot that carries it: no other does. SHA-256 of its token. */
  boot?: string;
  /** Of the run on the node that it was spent on. */
  nonce?: string;
};

/** `disks`: names, serial numbers or paths; absent: all that the node has. */
export type WipeDisksRequest = {
  node: string;
  disks?: readonly string[];
  cancel?: boolean;
  dryRun?: boolean;
};

/** What was ordered, or would be, with what each disk holds as far as it is known. */
export type WipeDisksResponse = {
  node: string;
  dryRun: boolean;
  cancelled: boolean;
  disks: readonly DiskContent[];
};
