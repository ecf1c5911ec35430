import { isDeepStrictEqual } from "node:util";
import { calendarOf } from "../../../../common/calendar.ts";
import type { DiskSelector } from "../../../../common/contract.ts";
import { leastPartition } from "../../../../common/partitions.ts";
import { parseSize } from "../../../../common/sizes.ts";
import { type DiskUse, diskUses } from "../../model/settings/disk-uses.ts";
import type { EffectiveSettings, RaidArray } from "../../model/settings/settings.ts";
import { entriesOf, entryOf, repeated, type Report } from "./report.ts";

/** The fewest members that mdadm(8) makes an array of (level 10 with two is the near-2 layout on a pair). */
const fewestMembers: Readonly<Record<NonNullable<RaidArray["level"]>, number>> = {
  0: 2,
  1: 2,
  5: 3,
  6: 4,
  10: 2,
};

/** Limits the file systems on one disk, so that a node can add all of them in one run of its storage setup. */
const mostFileSystems = 16;

/** Validates disk selectors and arrays, and checks that no disk is overcommitted. */
export function checkDisks(settings: EffectiveSettings, report: Report): void {
  checkSelectors(settings, report);
  for (const [name, array] of entriesOf(settings.arrays)) checkArray(name, array, settings, report);
  for (const [disk, uses] of diskUses(settings)) checkUses(disk, uses, entryOf(settings.disks, disk), report);
}

function checkSelectors({ disks }: EffectiveSettings, report: Report): void {
  const seen: [string, object][] = [];
  for (const [name, { count, ...words }] of entriesOf(disks)) {
    const path = ["disks", name];
    if (Object.keys(words).length === 0) {
      report(path, "has no selection criteria; set path, serial, model, size, bus or rotational");
      continue;
    }
    const same = seen.find(([, other]) => isDeepStrictEqual(words, other) || samePlace(words, other));
    if (same === undefined) seen.push([name, words]);
    else report(path, `selects the same disks as ${same[0]}`);
    if (isOneDisk(words) && count !== undefined && count > 1)
      report(
        [...path, "count"],
        `${count} disks cannot have the same ${words.serial === undefined ? "path" : "serial"}`,
      );
  }
}

function samePlace(one: DiskSelector, other: DiskSelector): boolean {
  return (
    (one.serial !== undefined && one.serial === other.serial) ||
    (one.path !== undefined && one.path === other.path && isOneDisk(one))
  );
}

function isOneDisk({ serial, path }: DiskSelector): boolean {
  return serial !== undefined || (path !== undefined && !/[*?]/.test(path));
}

function checkArray(
  name: string,
  { level, disks = [], spares = [], size, chunk, scrub }: RaidArray,
  { disks: selectors }: EffectiveSettings,
  report: Report,
): void {
  const path = ["arrays", name];
  if (level === undefined) report(path, "has no RAID level; set level to 0, 1, 5, 6 or 10");
  if (disks.length === 0) report(path, "has no disks");
  for (const [field, names] of Object.entries({ disks, spares })) {
    for (const disk of new Set(names))
      if (entryOf(selectors, disk) === undefined)
        report(
          [...path, field],
          `there is no disk selector ${disk} under disks${knownText(Object.keys(selectors ?? {}))}`,
        );
  }
  for (const disk of repeated([...new Set(disks), ...new Set(spares)]))
    report([...path, "spares"], `${disk} is already a member of the array`);
  for (const disk of repeated(disks)) report([...path, "disks"], `lists ${disk} twice`);
  for (const disk of repeated(spares)) report([...path, "spares"], `lists ${disk} twice`);
  const members = countOf(disks, selectors);
  if (level !== undefined && members !== undefined && disks.length > 0 && members < fewestMembers[level])
    report(
      [...path, "disks"],
      `RAID ${level} needs at least ${fewestMembers[level]} disks, found ${members}`,
    );
  if (level === 0 && spares.length > 0) report([...path, "spares"], "RAID 0 does not support spares");
  const hasSchedule = scrub !== undefined && scrub !== "never";
  if (level === 0 && hasSchedule)
    report([...path, "scrub"], "RAID 0 has no redundancy, so it cannot be scrubbed");
  if (hasSchedule && calendarOf(scrub) === undefined)
    report(
      [...path, "scrub"],
      `${JSON.stringify(scrub)} is neither a cron expression such as 0 3 * * 0, nor never`,
    );
  if (chunk !== undefined) checkChunk(chunk, level, path, report);
  if (size === "100%") return;
  const bytes = size === undefined ? undefined : parseSize(size);
  if (bytes !== undefined && bytes < leastPartition)
    report([...path, "size"], `${size} per disk is too small; the minimum is 16MiB`);
}

function knownText(names: readonly string[]): string {
  return names.length === 0 ? "" : `; defined selectors: ${names.join(", ")}`;
}

/** Undefined: a selector without a count takes all that fit. */
function countOf(
  names: readonly string[],
  selectors: Readonly<Record<string, DiskSelector>> = {},
): number | undefined {
  let sum = 0;
  for (const name of new Set(names)) {
    const selector = entryOf(selectors, name);
    const count =
      selector === undefined ? undefined : (selector.count ?? (isOneDisk(selector) ? 1 : undefined));
    if (count === undefined) return undefined;
    sum += count;
  }
  return sum;
}

/** md(4): a power of two, a page at least; RAID 1 does not use a chunk size. */
function checkChunk(chunk: string, level: RaidArray["level"], path: readonly string[], report: Report): void {
  const bytes = parseSize(chunk) ?? 0;
  if (level === 1) report([...path, "chunk"], "RAID 1 does not use a chunk size");
  else if (bytes < 4096 || !Number.isInteger(Math.log2(bytes)))
    report(
      [...path, "chunk"],
      `${chunk} is not a valid chunk size; expected a power of two of at least 4KiB, such as 64KiB`,
    );
}

function checkUses(
  disk: string,
  uses: readonly DiskUse[],
  selector: DiskSelector | undefined,
  report: Report,
): void {
  if (uses.length > 1) {
    const whole = uses.find((use) => use.size === undefined);
    for (const use of uses) {
      if (whole !== undefined && use !== whole)
        report(
          use.path,
          `${disk} is used twice: ${whole.by} already uses the whole disk; to share it, give each a size such as 8GB, 25% or rest`,
        );
    }
    const rests = uses.filter((use) => use.size === "rest");
    for (const use of rests.slice(1))
      report(
        use.path,
        `only one array or file system can have size rest on ${disk}, and ${rests[0]?.by} already does`,
      );
  }
  const extra = uses.filter(({ isArray }) => !isArray)[mostFileSystems];
  if (extra !== undefined)
    report(extra.path, `a disk can hold at most ${mostFileSystems} file systems and swap areas`);
  const shares = uses.map((use) => use.size ?? "");
  const percent = shares.reduce((sum, size) => sum + (size.endsWith("%") ? Number(size.slice(0, -1)) : 0), 0);
  const bytes = shares.reduce((sum, size) => sum + (parseSize(size) ?? 0), 0);
  const largest = parseSize(selector?.size?.split("-").at(-1)?.trim() ?? "");
  const last = uses.at(-1)?.path ?? [];
  const words = shares.filter((size) => size !== "" && size !== "rest").join(" + ");
  if (percent > 100 || (percent === 100 && (bytes > 0 || shares.includes("rest"))))
    report(
      last,
      `the sizes on ${disk} add up to more than the whole disk: ${shares.filter(Boolean).join(" + ")}`,
    );
  else if (largest !== undefined && bytes + (largest * percent) / 100 > largest)
    report(last, `the sizes on ${disk} exceed the disk size: ${words} of ${selector?.size}`);
}
