import type { ImageVersion } from "../image.ts";
import type { EffectiveSettings, FileSystem } from "./settings.ts";

/** Returns why the initrd cannot read a root file from this file system, or undefined if it can. */
export function rootDiskError({ on, type, options = [] }: FileSystem): string | undefined {
  if (on === undefined || "array" in on) return "is not on a single disk";
  if (type !== "ext4") return "is not ext4";
  return options.includes("ro") ? "is mounted read-only" : undefined;
}

/** Returns the mount points of the file systems that can hold root files. */
export function rootDiskCandidates({ filesystems = {} }: EffectiveSettings): string[] {
  return Object.entries(filesystems).flatMap(([name, each]) =>
    rootDiskError(each) === undefined ? [name] : [],
  );
}

/** Returns the mount point of the file system that holds a node's root files, or undefined unless the node has `root=disk`. */
export function rootDiskOf(settings: EffectiveSettings): string | undefined {
  return settings.root === "disk" ? (settings.rootDisk ?? rootDiskCandidates(settings)[0]) : undefined;
}

/** The fields of an image version that determine whether it can boot from a disk. */
type DiskRootImage = Pick<ImageVersion, "verity" | "squashfsBytes" | "initrdFeatures" | "system">;

/** Describes the version's root file. Returns undefined if the version cannot boot from a copy on a disk. */
export function diskRootFile({
  verity,
  squashfsBytes: bytes,
  initrdFeatures = [],
  system,
}: DiskRootImage): { rootHash: string; dataBytes: number; bytes: number } | undefined {
  if (verity === undefined || bytes === undefined || !initrdFeatures.includes("root-disk")) return undefined;
  // Storage setup is a systemd unit, so an image without systemd never creates the file system.
  if (system === undefined) return undefined;
  return { rootHash: verity.rootHash, dataBytes: verity.dataBytes, bytes };
}
