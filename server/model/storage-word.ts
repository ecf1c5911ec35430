import type { ArrayReport, StorageRefusal } from "../../common/contract.ts";

type StorageState = { arrays: readonly ArrayReport[]; refusals: readonly StorageRefusal[] };

/** The array states to report, the most severe first. */
const order = ["failed", "absent", "degraded", "rebuilding", "reshaping", "building", "checking"] as const;

/** Returns a short storage status for tables: `ok`, `refused`, `degraded data`, `rebuilding data 45%`. */
export function storageWord({ arrays, refusals }: StorageState): string {
  for (const state of order) {
    const array = arrays.find((each) => each.state === state);
    if (array !== undefined) return `${state} ${array.name}${percentText(array)}`;
    if (state === "degraded" && refusals.length > 0) return "refused";
  }
  return "ok";
}

/** Describes an array, for example `data: level 5, degraded, 2 of 3 disks`. */
export function arrayText(array: ArrayReport): string {
  const disks = `${array.working} of ${array.devices} disks`;
  return `${array.name}: level ${array.level}, ${array.state}${percentText(array)}, ${disks}`;
}

/** Returns the storage problems to include in a node's diagnosis. */
export function storageFindings({ arrays, refusals }: StorageState): string[] {
  const wrong = arrays.filter(({ state }) => ["failed", "degraded", "rebuilding"].includes(state));
  return [
    ...wrong.map((array) => `array ${arrayText(array)}`),
    ...refusals.map(({ subject, reason }) => `disks: ${subject}: ${reason}`),
  ];
}

function percentText({ percent }: ArrayReport): string {
  return percent === undefined ? "" : ` ${percent}%`;
}
