import type { WipeOrder } from "../../../common/contract.ts";

/** A request to wipe disks of a node. It is stored from the administrator's command until the node reports the result. */
export type WipeState = WipeOrder & {
  orderedAtMs: number;
  /** SHA-256 of a boot token. Only the boot that has this token may perform the wipe. */
  boot?: string;
  /** A value that the node sends when it starts the wipe. Once it is set, only a retry with the same value is accepted. */
  nonce?: string;
};

/** A request expires if no boot has got it in this time, so that a later crash of the node cannot erase a disk that is in use again. */
export const wipeLifetimeMs = 24 * 3_600_000;

/** Setting the clock back does not prolong a request. */
export function hasExpired({ orderedAtMs, boot }: WipeState, nowMs: number): boolean {
  return boot === undefined && Math.abs(nowMs - orderedAtMs) >= wipeLifetimeMs;
}

export function wipedDiskNames({ disks }: WipeOrder): string[] {
  return disks.map(({ serial, path }) => serial ?? path ?? "?");
}
