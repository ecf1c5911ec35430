import { existsSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import type { ArrayReport, StorageReport } from "../../common/contract.ts";
import { listOrEmpty, readJson, readText, replaceFile } from "../lib/files.ts";
import { parseRaidDisks } from "./parse.ts";

/** The file that the storage setup leaves for the agent. It holds the final report and the data needed to refresh that report. */
export type StorageStatus = {
  report: StorageReport;
  /** Maps the name of each running array to its kernel name, such as `md127`. */
  devices: Readonly<Record<string, string>>;
  /** The fingerprint of the scanned disks (diskOutline). */
  outline: string;
};

export const statusFile = "/run/provision/storage.json";

export function writeStatus(status: StorageStatus, file = statusFile): void {
  mkdirSync(dirname(file), { recursive: true });
  replaceFile(file, JSON.stringify(status));
}

/** Reads the status of the last storage run. Returns undefined if no storage is configured or no run has finished. */
export function readStatus(file = statusFile): StorageStatus | undefined {
  return readJson(file) as StorageStatus | undefined;
}

/** Returns the report with the current state of each array. */
export function currentReport({ report, devices }: StorageStatus, root = "/sys/block"): StorageReport {
  return {
    ...report,
    arrays: report.arrays.map((array) => {
      const device = devices[array.name];
      return device === undefined
        ? array
        : { ...array, ...arrayNow(arrayFiles(`${root}/${device}/md`), array) };
    }),
  };
}

/** Files of /sys/block/mdN/md, as text. */
export type ArrayFiles = {
  state?: string | undefined;
  degraded?: string | undefined;
  action?: string | undefined;
  completed?: string | undefined;
  devices?: string | undefined;
  /** The number of members whose disks are present, including failed members. */
  present?: number | undefined;
};

function arrayFiles(at: string): ArrayFiles {
  return {
    state: readText(`${at}/array_state`),
    degraded: readText(`${at}/degraded`),
    action: readText(`${at}/sync_action`),
    completed: readText(`${at}/sync_completed`),
    devices: readText(`${at}/raid_disks`),
    present: membersPresent(at),
  };
}

function membersPresent(at: string): number {
  const members = listOrEmpty(at).filter((name) => name.startsWith("dev-"));
  return members.filter((name) => existsSync(`/sys/class/block/${name.slice("dev-".length)}`)).length;
}

/** Derives the state of an array from its sysfs files (md.rst). */
export function arrayNow(
  files: ArrayFiles,
  { devices: before, level }: Pick<ArrayReport, "devices" | "level">,
): Pick<ArrayReport, "state" | "working" | "devices"> & { percent?: number } {
  const devices = parseRaidDisks(files.devices) || before;
  if (files.state === undefined || files.state === "clear" || files.state === "inactive")
    return { state: "absent", working: 0, devices };
  // For RAID 0, also count the disks that are present, because the kernel notices a lost disk only after I/O to it.
  const present = files.present ?? devices;
  if (files.state === "broken" || (level === 0 && present < devices))
    return { state: "failed", working: Math.min(present, devices - 1), devices };
  const degraded = Number(files.degraded ?? 0);
  const working = devices - degraded;
  const [done, all] = (files.completed ?? "").split("/").map(Number);
  const percent = done !== undefined && all ? { percent: Math.floor((done / all) * 100) } : {};
  switch (files.action) {
    case "resync": {
      return { state: "building", working, devices, ...percent };
    }
    case "recover": {
      return { state: "rebuilding", working, devices, ...percent };
    }
    case "check":
    case "repair": {
      return { state: "checking", working, devices, ...percent };
    }
    case "reshape": {
      return { state: "reshaping", working, devices, ...percent };
    }
    default: {
      return { state: degraded > 0 ? "degraded" : "clean", working, devices };
    }
  }
}

/** Returns a fingerprint that changes when a disk is added, removed or replaced. */
export function diskOutline(disks: readonly { name: string; sequence: number }[]): string {
  return disks
    .map(({ name, sequence }) => `${name}:${sequence}`)
    .sort()
    .join(" ");
}
