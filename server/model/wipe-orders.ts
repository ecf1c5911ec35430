import type { WipeOrder } from "../../common/contract.ts";

/** A request to wipe disks of a node. It is stored from the administrator's command until the node reports the result. */
export type WipeState = WipeOrder & {
  orderedAtMs: number;
  /** SHA-256 of the token of the only boot that may perform the wipe. */
  boot?: string;
  /** Identifies the run on the node that has claimed the request. */
  nonce?: string;
};
