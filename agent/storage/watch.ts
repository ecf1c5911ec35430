import type { StorageReport } from "../../common/contract.ts";

/** Where the overlay brings what is described of a node's disks. */
export const storageConfigFile = "/etc/provision/storage.json";

/** Longer than systemd lets a run take (provision-storage.service). */
const againMs = 330_000;

export type DisksSeen = {
  /** The disks as the last run left them (diskOutline); undefined: none has come to its end. */
  left: string | undefined;
  now: string;
  /** Since the agent began. */
  elapsedMs: number;
};

/**
 * Returns a key if storage setup should run, otherwise undefined. Setup runs once per key, since repeating it
 * would give the same result. A run that did not finish, as on an overloaded machine, gets a new key and resumes
 * where it stopped.
 */
export function runWanted({ left, now, elapsedMs }: DisksSeen): string | undefined {
  if (left === now) return undefined;
  return left === undefined ? `unfinished, ${Math.floor(elapsedMs / againMs)}` : `${left} -> ${now}`;
}

/** Of a node whose disks are described while no run has come to its end in this boot. */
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
