import type { ArrayReport, StorageRefusal } from "../../../common/contract.ts";
import type { RootCopyReport, RootDiskReport } from "../../../common/root-disk.ts";

type StorageState = {
  arrays: readonly ArrayReport[];
  refusals: readonly StorageRefusal[];
  root?: RootDiskReport | undefined;
};

/** The array states to report, the most severe first. */
const order = ["failed", "absent", "degraded", "rebuilding", "reshaping", "building", "checking"] as const;

/** Returns a short storage status for tables: `ok`, `refused`, `degraded data`, `fetching root 45%`. */
export function storageWord({ arrays, refusals, root }: StorageState): string {
  for (const state of order) {
    const array = arrays.find((each) => each.state === state);
    if (array !== undefined) return `${state} ${array.name}${percentText(array)}`;
    if (state === "degraded" && refusals.length > 0) return "refused";
  }
  if (root === undefined || root.next.state === "stored") return "ok";
  if (root.next.state === "failed") return "refused root";
  return `fetching root${percentText(root.next)}`;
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
function rootCopyText({ image, state, percent = 0, error }: RootCopyReport): string {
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
  }
}

/** Describes an array, for example `data: level 5, degraded, 2 of 3 disks`. */
export function arrayText(array: ArrayReport): string {
  const disks = `${array.working} of ${array.devices} disks`;
  return `${array.name}: level ${array.level}, ${array.state}${percentText(array)}, ${disks}`;
}

/** Returns a node's storage problems. A `key` stays the same for as long as its problem lasts, although the text may change. */
export function storageProblems({ arrays, refusals, root }: StorageState): { key: string; text: string }[] {
  const wrong = arrays.filter(({ state }) => ["failed", "degraded", "rebuilding"].includes(state));
  return [
    ...wrong.map((array) => ({
      key: `array ${array.name} ${array.state === "failed" ? "failed" : "degraded"}`,
      text: `array ${arrayText(array)}`,
    })),
    ...refusals.map(({ subject, reason }) => ({
      key: `disks ${subject}`,
      text: `disks: ${subject}: ${reason}`,
    })),
    ...(root?.next.state === "failed"
      ? [{ key: "root", text: `root=disk: ${rootCopyText(root.next)}` }]
      : []),
  ];
}

/** Returns the storage problems to include in a node's diagnosis. */
export function storageFindings(state: StorageState): string[] {
  return storageProblems(state).map(({ text }) => text);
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
