import type { ArrayReport, StorageRefusal } from "../../../common/contract.ts";
import type { StorageChange } from "../../state/model/boot-event.ts";

type ReportedStorage = {
  arrays: readonly ArrayReport[];
  refusals: readonly StorageRefusal[];
  unmounted: readonly string[];
};

/** Compares two storage reports of a node and returns the changes to record as events. */
export function storageChanges(before: ReportedStorage | undefined, after: ReportedStorage): StorageChange[] {
  const arrays = after.arrays.flatMap((array) =>
    arrayChanges(
      before?.arrays.find(({ name }) => name === array.name),
      array,
    ),
  );
  const known = new Set(before?.refusals.map(refusalText));
  const refusals = after.refusals
    .map(refusalText)
    .filter((text) => !known.has(text))
    .map((text): StorageChange => ({ change: "refused", message: text }));
  return [...arrays, ...refusals];
}

function refusalText({ subject, reason }: StorageRefusal): string {
  return `${subject}: ${reason}`;
}

function arrayChanges(before: ArrayReport | undefined, array: ArrayReport): StorageChange[] {
  const changes: StorageChange[] = [];
  if (array.created && before?.created !== true) {
    const message = `array ${array.name} was created: RAID ${array.level} on ${array.devices} disks`;
    changes.push({ change: "created", message });
  }
  if (before?.state === array.state) return changes;
  const wasWhole = before === undefined || isWhole(before);
  const disks = `${array.working} of ${array.devices} disks working`;
  switch (array.state) {
    case "degraded": {
      changes.push({ change: "degraded", message: `array ${array.name} is degraded: ${disks}` });
      break;
    }
    case "rebuilding": {
      changes.push({ change: "rebuilding", message: `array ${array.name} is being rebuilt` });
      break;
    }
    case "failed": {
      changes.push({ change: "failed", message: `array ${array.name} has failed: ${disks}` });
      break;
    }
    case "absent": {
      if (before !== undefined && before.state !== "absent")
        changes.push({ change: "failed", message: `array ${array.name} is no longer running` });
      break;
    }
    case "unknown": {
      break;
    }
    case "clean":
    case "building":
    case "checking":
    case "reshaping": {
      if (!wasWhole && before.state !== "absent" && isWhole(array))
        changes.push({ change: "rebuilt", message: `array ${array.name} is healthy again: ${disks}` });
      break;
    }
  }
  return changes;
}

function isWhole({ working, devices }: ArrayReport): boolean {
  return working >= devices;
}
