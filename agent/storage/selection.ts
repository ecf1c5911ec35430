import type { DiskSelector, StorageRefusal } from "../../common/contract.ts";
import { formatDiskSize, parseSizeRange } from "../../common/sizes.ts";
import { notBlank } from "./blank.ts";
import type { ObservedDisk } from "./observed.ts";

/** The disks that one selector matches. */
export type Selection = {
  disks: readonly ObservedDisk[];
  /** The expected number of disks. Undefined means all disks that match. */
  count: number | undefined;
  /** The disks that match in everything but size, each with the reason. */
  near: readonly { disk: ObservedDisk; reason: string }[];
};

export function selectDisks(wanted: DiskSelector, disks: readonly ObservedDisk[]): Selection {
  const named = disks.filter((disk) => isNamed(wanted, disk));
  const near = named.flatMap((disk) => {
    const reason = sizeFault(wanted.size, disk);
    return reason === undefined ? [] : [{ disk, reason }];
  });
  const misfits = new Set(near.map(({ disk }) => disk));
  // A serial number, or a path without wildcards, identifies exactly one disk.
  const exact = wanted.serial !== undefined || (wanted.path !== undefined && !/[*?]/.test(wanted.path));
  return {
    disks: named.filter((disk) => !misfits.has(disk)),
    count: wanted.count ?? (exact ? 1 : undefined),
    near,
  };
}

function isNamed(wanted: DiskSelector, disk: ObservedDisk): boolean {
  const { path, serial, model, bus, rotational } = wanted;
  return (
    (path === undefined || disk.paths.some((each) => matches(path, each))) &&
    (serial === undefined || disk.serial === serial) &&
    (model === undefined || (disk.model ?? "") === model) &&
    (bus === undefined || disk.bus === bus) &&
    (rotational === undefined || disk.rotational === rotational)
  );
}

function sizeFault(size: string | undefined, disk: ObservedDisk): string | undefined {
  if (size === undefined) return undefined;
  const range = parseSizeRange(size);
  if (range === undefined) return `invalid size "${size}" in the disk selector`;
  const has = `its size is ${formatDiskSize(disk.bytes)}, but the selector requires ${size}`;
  if (disk.bytes < range.least) return `too small: ${has}`;
  return disk.bytes > range.most ? `too large: ${has}` : undefined;
}

/** Matches a by-path name against a glob such as `pci-0000:00:05.0-scsi-*`. The glob may start with /dev/disk/by-path/. */
function matches(pattern: string, name: string): boolean {
  const source = pattern
    .replace(/^\/dev\/disk\/by-path\//, "")
    .replaceAll(/[.+^${}()|[\]\\]/g, String.raw`\$&`)
    .replaceAll("*", ".*")
    .replaceAll("?", ".");
  return new RegExp(`^${source}$`).test(name);
}

/** Returns the name of a disk for messages, such as `sdb (QEMU HARDDISK, serial d2)`. */
export function diskText({ name, model, serial }: ObservedDisk): string {
  const more = [model, serial === undefined ? undefined : `serial ${serial}`].filter(
    (word) => word !== undefined,
  );
  return more.length === 0 ? name : `${name} (${more.join(", ")})`;
}

/** Returns an error if a selected disk must not be formatted, or undefined if formatting is allowed. */
export function unfit(disk: ObservedDisk): StorageRefusal | undefined {
  const reason = notBlank(disk);
  return reason === undefined
    ? undefined
    : { subject: `disk ${diskText(disk)}`, reason: `not used because ${reason}` };
}
