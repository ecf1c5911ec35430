import type { Chosen } from "./chosen.ts";
import { derived, isPartitionOf, partitionPrefix } from "./marks.ts";
import type { Observed, ObservedDisk } from "./observed.ts";
import type { Scene } from "./plan.ts";
import type { DiskSet, Unit } from "./sets.ts";

/** The present disks of one generation (one setup of a group of disks), including replacement disks that are still being added. */
export type MadeSet = {
  generation: string;
  disks: readonly ObservedDisk[];
  count: number;
  /** The arrays and single-disk file systems that are on these disks or will be added to them. */
  units: readonly Unit[];
};

/** Returns the generation (setup ID) for a new disk set. IDs differ between sets, so that finishing one set does not finish another. */
export function newGeneration({ disks }: DiskSet, { config, generation }: Scene): string {
  return sealed(config.mark, derived(generation, ...disks.toSorted()));
}

/**
 * Returns true if the generation (setup ID) belongs to only one disk set, which a checksum in its last six digits shows. Older versions
 * shared one ID among several sets, so their disks may hold user data although they are still marked `making`.
 */
export function isOfOneSet(generation: string, mark: string): boolean {
  return generation === sealed(mark, generation);
}

function sealed(mark: string, digits: string): string {
  const own = digits.slice(0, 10);
  return own + derived(mark, "generation", own).slice(0, 6);
}

/**
 * Finds the generations (earlier setups) that hold this set's arrays and file systems. The list is empty for a new set. If two
 * generations hold the same array or file system, the one with all its disks present is used. If both or neither are complete, returns
 * an error.
 */
export function makingsOf(
  set: DiskSet,
  chosen: Chosen,
  { config, observed }: Scene,
): readonly MadeSet[] | { fault: string } {
  const isChosen = (names: readonly string[], disk: ObservedDisk): boolean =>
    names.some((name) => chosen.get(name)?.disks.includes(disk));
  const described = [...Object.keys(config.arrays), ...Object.keys(config.filesystems)];
  const found = [...finishedGenerations(observed)].flatMap((generation): MadeSet[] => {
    const holds = ({ partitions }: ObservedDisk, unit: string): boolean => {
      const prefix = partitionPrefix(config.mark, generation, unit);
      return partitions.some(({ guid }) => isPartitionOf(guid, prefix));
    };
    const all = observed.disks.filter(
      ({ claim }) => "generation" in claim && claim.state !== "wiped" && claim.generation === generation,
    );
    const units = set.units.filter(({ name }) => all.some((disk) => holds(disk, name)));
    // Leave out the disks of other sets. They can have the same generation (setup ID) if an older version set them up.
    const disks = all.filter(
      (disk) =>
        units.some(({ name }) => holds(disk, name)) ||
        (isChosen(set.disks, disk) && !described.some((name) => holds(disk, name))),
    );
    const counts = disks.flatMap(({ claim }) => ("disks" in claim ? [claim.disks] : []));
    return units.length === 0 ? [] : [{ generation, disks, count: Math.max(...counts), units }];
  });
  const meant = found.filter((made) => isWhole(made) || !rivalsOf(made, found).some(isWhole));
  if (meant.some((made) => rivalsOf(made, meant).length > 0)) {
    const names = meant.map(({ disks }) => disks.map(({ name }) => name).join(", ")).join("; ");
    return {
      fault: `it exists on several sets of disks that were set up at different times (${names}); decide which set to keep, then remove or wipe the others`,
    };
  }
  const makingOf = (unit: Unit): MadeSet | undefined =>
    meant.find(({ units }) => units.includes(unit)) ??
    meant.find(({ disks }) => disks.some((disk) => isChosen([...unit.disks, ...unit.spares], disk))) ??
    meant[0];
  return meant.map((made) => ({ ...made, units: set.units.filter((unit) => makingOf(unit) === made) }));
}

/** Returns the IDs of the finished setups: those with the `made` marker on at least one disk. */
export function finishedGenerations({ disks }: Observed): Set<string> {
  return new Set(disks.flatMap(({ claim }) => (claim.state === "made" ? [claim.generation] : [])));
}

function isWhole({ disks, count }: MadeSet): boolean {
  return disks.length >= count;
}

/** Returns the other setups that hold an array or file system of the same name as one in `made`. */
function rivalsOf(made: MadeSet, all: readonly MadeSet[]): MadeSet[] {
  return all.filter((other) => other !== made && other.units.some((unit) => made.units.includes(unit)));
}
