import type { WipeOrder } from "../../../common/contract.ts";

/** A request to wipe disks of a node. It is stored from the administrator's command until the node reports the result. */
export type WipeState = WipeOrder & {
  orderedAtMs: number;
  /** SHA-256 of a boot token. Only the boot that has this token may perform the wipe. */
  boot?: string;
  /** A value that the node sends when it starts the wipe. Once it is set, only a retry with the same value is accepted. */
  nonce?: string;
};
