import type { Chosen } from "./chosen.ts";
import { derived, isPartitionOf, partitionPrefix } from "./marks.ts";
import type { Observed, ObservedDisk } from "./observed.ts";
import type { Scene } from "./plan.ts";
import type { DiskSet, Unit } from "./sets.ts";

/** What was made at one time: its disks that are here, joined ones that are not finished among them. */
export type MadeSet = {
  generation: string;
  disks: readonly ObservedDisk[];
  count: number;
  /** What lies on them, or is to be added. */
  units: readonly Unit[];
};

/** Of a set that is not made yet. Each has its own: that one is finished says nothing of another. */
export function newGeneration({ disks }: DiskSet, { config, generation }: Scene): string {
  return sealed(config.mark, derived(generation, ...disks.toSorted()));
}

/**
 * Older versions made all sets of a run in one generation, and used them when the first was finished: there `making` does not say that nobody has. Of ours,
 * which says so, the last digits follow from the others.
 */
export function isOfOneSet(generation: string, mark: string): boolean {
  return generation === sealed(mark, generation);
}

function sealed(mark: string, digits: string): string {
  const own = digits.slice(0, 10);
  return own + derived(mark, "generation", own).slice(0, 6);
}

/**
 * The makings whose disks hold the units of this set; none: it is not made. Several, where a unit was described later that lies on the disks of more than
 * one. Where several hold the same unit, disks of an earlier making have come back: the one that is whole is meant, else nobody knows which.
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
    // Older versions made all sets of a run in one generation: disks of other sets bear it, too.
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

/** Those that are finished on one disk at least. */
export function finishedGenerations({ disks }: Observed): Set<string> {
  return new Set(disks.flatMap(({ claim }) => (claim.state === "made" ? [claim.generation] : [])));
}

function isWhole({ disks, count }: MadeSet): boolean {
  return disks.length >= count;
}

/** Makings that hold what this one holds. */
function rivalsOf(made: MadeSet, all: readonly MadeSet[]): MadeSet[] {
  return all.filter((other) => other !== made && other.units.some((unit) => made.units.includes(unit)));
}
