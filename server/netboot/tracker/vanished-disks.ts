import type { DiskContent, StorageRefusal, StorageReport } from "../../../common/contract.ts";
import { diskLabel } from "../../../common/disk-label.ts";

/** Returns the labels of the disks that the node has set up. */
export function ownDisks(disks: readonly DiskContent[]): string[] {
  return disks.filter(({ own }) => own === true).map(diskLabel);
}

const reason = "it held data of this node, and is now missing or unreadable";

/**
 * Names the disks that a node has lost and cannot name by itself. A node learns the members of an array from the remaining ones, so it
 * knows nothing about a single disk, or about an array that has lost all its disks.
 */
export function withVanishedDisks(
  report: StorageReport,
  before: { ownDisks: readonly string[]; refusals: readonly StorageRefusal[] } | undefined,
): StorageReport {
  if (before === undefined) return report;
  const named = before.refusals.flatMap(({ kind, disk }) => (kind === "vanished" ? (disk ?? []) : []));
  const present = ownDisks(report.disks);
  const isExplained = (label: string): boolean =>
    present.includes(label) ||
    hasMoved(label, present, before.ownDisks) ||
    report.refusals.some(({ disk }) => disk === label);
  const candidates = isUnfinished(report)
    ? named
    : lacksStorage(report)
      ? [...named, ...before.ownDisks]
      : [];
  const added = [...new Set(candidates)]
    .filter((label) => !isExplained(label))
    .map((disk): StorageRefusal => ({ subject: `disk with ${disk}`, reason, kind: "vanished", disk }));
  return { ...report, refusals: [...report.refusals, ...added].slice(0, 256) };
}

/** Returns true for the report that a node sends before it has scanned its disks. */
export function isUnfinished({ arrays, filesystems, disks }: StorageReport): boolean {
  return arrays.length + filesystems.length + disks.length === 0;
}

function lacksStorage({ arrays, filesystems, refusals }: StorageReport): boolean {
  return (
    arrays.some(({ working, devices }) => working < devices) ||
    filesystems.some(({ target, mounted }) => !mounted || refusals.some(({ subject }) => subject === target))
  );
}

/** Returns true if the disk's serial number has appeared at a new path. */
function hasMoved(label: string, present: readonly string[], earlier: readonly string[]): boolean {
  const serialOf = (each: string): string => each.replace(/ at \S+$/, "");
  return present.some((each) => !earlier.includes(each) && serialOf(each) === serialOf(label));
}
