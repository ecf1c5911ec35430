import type { DiskContent, WipeOrder } from "../../common/contract.ts";

/** A request to wipe disks of a node. It is stored from the administrator's command until the node reports the result. */
export type WipeState = WipeOrder & {
  orderedAtMs: number;
  /** SHA-256 of the token of the only boot that may perform the wipe. */
  boot?: string;
  /** Identifies the run on the node that has claimed the request. */
  nonce?: string;
};

/** `disks` lists names, serial numbers or paths. If it is absent, all disks of the node are wiped. */
export type WipeDisksRequest = {
  node: string;
  disks?: readonly string[];
  cancel?: boolean;
  dryRun?: boolean;
};

/** The result of a wipe request or a dry run, with the known contents of each disk. */
export type WipeDisksResponse = {
  node: string;
  dryRun: boolean;
  cancelled: boolean;
  disks: readonly DiskContent[];
};
