import {
  type ArrayReport,
  type StorageConfig,
  type StorageRefusal,
  type StorageReport,
  storageTextLimit,
} from "../../common/contract.ts";
import { contentText } from "./blank.ts";
import { chosenDisks } from "./chosen.ts";
import { makingsOf, newGeneration } from "./generation.ts";
import { arrayUuid } from "./marks.ts";
import type { Observed, ObservedArray } from "./observed.ts";
import type { Scene } from "./plan.ts";
import { diskSets } from "./sets.ts";
import { arrayNow, diskOutline, type StorageStatus } from "./status.ts";

/** What came of a run, after the last look. */
export type Outcome = {
  scene: Scene;
  refusals: readonly StorageRefusal[];
  /** One line each. */
  done: readonly string[];
  /** Arrays made in this run. */
  created: ReadonlySet<string>;
};

export function statusOf({ scene, refusals, done, created }: Outcome): StorageStatus {
  const { config, observed } = scene;
  const running = runningArrays(scene);
  const report: StorageReport = {
    arrays: Object.entries(config.arrays).map(([name, { level }]): ArrayReport => {
      const array = running.get(name);
      const devices = array?.devices ?? wantedDevices(config, name);
      return {
        name,
        level: array?.level ?? level,
        bytes: array?.bytes ?? 0,
        created: created.has(name),
        // The rest is read again at every report.
        ...(array === undefined
          ? { state: "absent", working: 0, devices }
          : arrayNow({ state: "active" }, { devices, level })),
      };
    }),
    filesystems: Object.entries(config.filesystems).map(([target, { on, type }]) => ({
      target,
      on: "array" in on ? `array ${on.array}` : `disk ${on.disk}`,
      type,
      mounted:
        type === "swap"
          ? isSwapOn(on, observed, running)
          : observed.mounts.some((mount) => mount.target === target),
    })),
    refusals: refusals.slice(0, 256).map(({ subject, reason }) => ({
      subject: subject.slice(0, storageTextLimit),
      reason: reason.slice(0, storageTextLimit),
    })),
    disks: observed.disks.map((disk) => ({
      name: disk.name,
      bytes: disk.bytes,
      ...(disk.serial === undefined ? {} : { serial: disk.serial }),
      ...(disk.paths[0] === undefined ? {} : { path: disk.paths[0] }),
      content: contentText(disk).slice(0, storageTextLimit),
    })),
    done: done.slice(-100).map((line) => line.slice(0, storageTextLimit)),
  };
  const devices = Object.fromEntries([...running].map(([name, array]) => [name, array.name]));
  return { report, devices, outline: diskOutline(observed.disks) };
}

function runningArrays(scene: Scene): Map<string, ObservedArray> {
  const { config, observed } = scene;
  const found = new Map<string, ObservedArray>();
  const chosen = chosenDisks(config, observed.disks);
  for (const set of diskSets(config)) {
    const makings = makingsOf(set, chosen, scene);
    const made =
      "fault" in makings || makings.length === 0
        ? [{ ...set, generation: newGeneration(set, scene) }]
        : makings;
    for (const { generation, units } of made) {
      for (const { name } of units) {
        const array = observed.arrays.find(({ uuid }) => uuid === arrayUuid(config.mark, generation, name));
        if (array !== undefined) found.set(name, array);
      }
    }
  }
  return found;
}

function wantedDevices({ arrays, disks }: StorageConfig, name: string): number {
  return (arrays[name]?.disks ?? []).reduce((sum, each) => sum + (disks[each]?.count ?? 1), 0);
}

function isSwapOn(
  on: StorageConfig["filesystems"][string]["on"],
  { swaps }: Observed,
  running: ReadonlyMap<string, ObservedArray>,
): boolean {
  return "array" in on ? swaps.includes(running.get(on.array)?.name ?? "") : swaps.length > 0;
}
