import type { ArrayReport, StorageRefusal } from "../../../common/contract.ts";
import type { RootCopyReport, RootDiskReport } from "../../../common/root-disk.ts";

export type StorageState = {
  arrays: readonly ArrayReport[];
  refusals: readonly StorageRefusal[];
  root?: RootDiskReport | undefined;
};

export const newerAgent = "only a later release knows its state, so upgrade the head";

/** The array states to report, the most severe first. */
const order = [
  "failed",
  "absent",
  "degraded",
  "unknown",
  "rebuilding",
  "reshaping",
  "building",
  "checking",
] as const;

/** Returns a short storage status for tables: `ok`, `refused`, `degraded data`, `fetching root 45%`. */
export function storageWord({ arrays, refusals, root }: StorageState): string {
  for (const state of order) {
    const array = arrays.find((each) => each.state === state);
    if (array !== undefined) return `${state} ${array.name}${percentText(array)}`;
    const word = state === "degraded" ? refusalWord({ arrays, refusals }) : undefined;
    if (word !== undefined) return word;
  }
  if (root === undefined || root.next.state === "stored") return "ok";
  if (root.next.state === "failed") return "refused root";
  if (root.next.state === "unknown") return "unknown root";
  return `fetching root${percentText(root.next)}`;
}

/** Returns undefined if the only refusals name the disks that a rebuild is replacing. */
function refusalWord({ arrays, refusals }: StorageState): string | undefined {
  const remaining = new Set(refusals);
  for (const { name, state } of arrays) {
    if (take(remaining, "parity", name).length > 0) return `inconsistent ${name}`;
    if (take(remaining, "members", name).length > 0 && state !== "rebuilding") return `incomplete ${name}`;
  }
  return remaining.size > 0 ? "refused" : undefined;
}

/** Removes an array's refusals of one kind from the set, and returns their reasons. */
function take(refusals: Set<StorageRefusal>, kind: StorageRefusal["kind"], array: string): string[] {
  const taken = [...refusals].filter((each) => each.kind === kind && each.array === array);
  for (const each of taken) refusals.delete(each);
  return taken.map(({ reason }) => reason);
}

/** Describes where a node with `root=disk` reads its root file, and what its next boot will find. */
export function rootLines({ source, notes, next }: RootDiskReport): string[] {
  return [
    ...(source === "disk" ? ["this boot uses the disk"] : []),
    ...notes,
    `next boot: ${rootCopyText(next)}`,
  ];
}

/** Describes the disk's copy of the next root file, for example `debian-13@20261122-3f9a1c04 is being fetched: 45%`. */
export function rootCopyText({ image, state, percent = 0, error }: RootCopyReport): string {
  switch (state) {
    case "stored": {
      return `${image} is on the disk`;
    }
    case "waiting": {
      return `${image} is queued for download`;
    }
    case "fetching": {
      return `${image} is being fetched: ${percent}%`;
    }
    case "failed": {
      return `${image} is not on the disk: ${error}`;
    }
    case "unknown": {
      return `${image}: ${newerAgent}`;
    }
  }
}

/** Describes an array, for example `data: level 5, degraded, 2 of 3 disks`. */
export function arrayText(array: ArrayReport): string {
  const disks = `${array.working} of ${array.devices} disks`;
  return `${array.name}: level ${array.level}, ${array.state}${percentText(array)}, ${disks}`;
}

/** Explains a boot from NFS and any damage to a copy. These are not among the problems, because the node repairs them by itself. */
export function rootNotes({ root }: StorageState): string[] {
  if (root === undefined || root.notes.length === 0) return [];
  const next = root.next.state === "failed" ? [] : [rootCopyText(root.next)];
  return [...root.notes, ...next].map((text) => `root=disk: ${text}`);
}

function percentText({ percent }: { percent?: number }): string {
  return percent === undefined ? "" : ` ${percent}%`;
}
