import type { ArrayReport, StorageRefusal } from "../../../common/contract.ts";
import type { RootCopyReport, RootDiskReport } from "../../../common/root-disk.ts";
import { disksSubject, paritySubject } from "../../../common/storage-subjects.ts";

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
    const word = state === "degraded" ? refusalWord({ arrays, refusals }) : undefined;
    if (word !== undefined) return word;
  }
  if (root === undefined || root.next.state === "stored") return "ok";
  if (root.next.state === "failed") return "refused root";
  return `fetching root${percentText(root.next)}`;
}

/** Returns undefined if the only refusals name the disks that a rebuild is replacing. */
function refusalWord({ arrays, refusals }: StorageState): string | undefined {
  const subjects = new Set(refusals.map(({ subject }) => subject));
  for (const { name, state } of arrays) {
    if (subjects.has(paritySubject(name))) return `inconsistent ${name}`;
    if (subjects.delete(disksSubject(name)) && state !== "rebuilding") return `incomplete ${name}`;
  }
  return subjects.size > 0 ? "refused" : undefined;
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

/** A `key` stays the same for as long as its problem lasts, although the text may change. `severity` is the number of lost members. */
type StorageProblem = { key: string; text: string; severity?: number };

/** Returns a node's storage problems. The keys of those that concern an array's redundancy start with `array`. */
export function storageProblems({ arrays, refusals, root }: StorageState): StorageProblem[] {
  const remaining = Map.groupBy(refusals, ({ subject }) => subject);
  const take = (subject: string): string[] => {
    const reasons = remaining.get(subject)?.map(({ reason }) => reason) ?? [];
    remaining.delete(subject);
    return reasons;
  };
  const problems = arrays.flatMap((array) => arrayProblems(array, take));
  for (const subject of remaining.keys())
    problems.push({ key: `disks ${subject}`, text: `disks: ${subject}: ${take(subject).join("; ")}` });
  if (root?.next.state === "failed")
    problems.push({ key: "root", text: `root=disk: ${rootCopyText(root.next)}` });
  return problems;
}

function arrayProblems(array: ArrayReport, take: (subject: string) => string[]): StorageProblem[] {
  const { name, state, devices, working } = array;
  const isDown = state === "failed" || state === "absent";
  // An older agent reports a degraded array as `checking` during a scrub.
  const kind = isDown
    ? "failed"
    : working < devices || state === "degraded" || state === "rebuilding"
      ? "degraded"
      : "incomplete";
  const reasons = [...take(disksSubject(name)), ...(isDown ? take(`array ${name}`) : [])];
  const text = `array ${arrayText(array)}${reasons.length === 0 ? "" : `: ${reasons.join("; ")}`}`;
  return [
    ...(kind === "incomplete" && reasons.length === 0
      ? []
      : [
          { key: `array ${name} ${kind}`, text, ...(kind === "degraded" && { severity: devices - working }) },
        ]),
    ...take(paritySubject(name)).map((reason) => ({
      key: `array ${name} parity`,
      text: `array ${name}: ${reason}`,
    })),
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
