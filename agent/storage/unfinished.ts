import { refOf } from "./blank.ts";
import { finishedGenerations, isOfOneSet } from "./generation.ts";
import type { Observed, ObservedDisk } from "./observed.ts";
import type { Scene } from "./plan.ts";
import type { Step } from "./steps.ts";

/**
 * Marks `making` disks as `made` if they are in use and another disk of their generation is `made`. This comes before any wipe or mount, as
 * they may soon hold the last copy of the data. Disks from older versions are marked even without a `made` disk, which may be absent.
 */
export function unfinishedSteps({ config, observed }: Scene): Step[] {
  const finished = finishedGenerations(observed);
  return observed.disks.flatMap((disk): Step[] => {
    const { claim } = disk;
    if (claim.state !== "making" || !isInUse(disk, observed)) return [];
    if (!finished.has(claim.generation) && isOfOneSet(claim.generation, config.mark)) return [];
    return [{ kind: "commit", disks: [refOf(disk)], generation: claim.generation, count: claim.disks }];
  });
}

/**
 * Returns true if a partition holds data or belongs to an array. A spare counts only while a running array includes it. The check uses
 * `blank` and not the signature, because blkid reports no signature for a partition that has two.
 */
export function isInUse({ partitions }: ObservedDisk, { arrays }: Observed): boolean {
  return partitions.some(({ name, raid, blank }) =>
    raid === undefined
      ? !blank
      : raid.role !== "spare" || arrays.some(({ members }) => members.includes(name)),
  );
}
