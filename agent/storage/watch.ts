import type { StorageReport } from "../../common/contract.ts";

/** Path of the node's storage configuration, which the node overlay provides. */
export const storageConfigFile = "/etc/provision/storage.json";

/** The retry interval for unfinished runs. It is longer than the timeout of provision-storage.service. */
const againMs = 330_000;

export type DisksSeen = {
  /** The fingerprint of the disks (diskOutline) after the last run, or undefined if no run has finished. */
  left: string | undefined;
  now: string;
  /** The time since the agent started. */
  elapsedMs: number;
};

/**
 * Returns a key if storage setup should run, otherwise undefined. The caller runs setup only once per key. While no run has finished,
 * the key changes every `againMs`, so that setup is retried.
 */
export function runWanted({ left, now, elapsedMs }: DisksSeen): string | undefined {
  if (left === now) return undefined;
  return left === undefined ? `unfinished, ${Math.floor(elapsedMs / againMs)}` : `${left} -> ${now}`;
}

/** The report that the agent sends while storage is configured but no run has finished in this boot. */
export const unfinishedReport: StorageReport = {
  arrays: [],
  filesystems: [],
  refusals: [
    {
      subject: "all disks",
      reason:
        "storage setup has not finished and will be retried; on the node, see journalctl -u provision-storage",
    },
  ],
  disks: [],
  done: [],
};
