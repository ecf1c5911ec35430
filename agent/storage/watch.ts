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
 * Why the described disks should be looked at by what minds them, as a key: for one key it is done once, as what a run has left undone it would leave again. A run
 * that did not come to its end, as on a machine that is far too busy, is begun again: it goes on where it was.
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
      reason: "what minds them has not come to its end, and is begun again (journalctl -u provision-storage)",
    },
  ],
  disks: [],
  done: [],
};
