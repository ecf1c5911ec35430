import type { FoundClaim } from "./claim.ts";

/** What is seen of one disk, before anything is decided. */
export type ObservedDisk = {
  /** `sda` */
  name: string;
  /** The kernel's number of this very disk (diskseq): another in its place, under the same name, has another. */
  sequence: number;
  bytes: number;
  /** World-wide names where it has no serial number. */
  serial?: string;
  /** The world-wide identifier, which is the same on every path to the disk. */
  wwid?: string;
  model?: string;
  /** Names in /dev/disk/by-path. */
  paths: readonly string[];
  bus: string;
  rotational: boolean;
  readOnly: boolean;
  /** Why it is not free, partitions included: `mounted on /data`, `held by dm-0`. Arrays of ours do not count. */
  uses: readonly string[];
  /** Everything that wipefs(8) knows, tables included: `gpt`, `ext4`, `linux_raid_member`. */
  signatures: readonly string[];
  /** What lies where signatures live, and at samples all over the disk, besides the claim. */
  content: "zero" | "data" | "unreadable";
  /** Why a partition could not be probed. The disk then counts as unreadable. */
  probeError?: string;
  claim: FoundClaim;
  partitions: readonly ObservedPartition[];
};

export type ObservedPartition = {
  name: string;
  startBytes: number;
  bytes: number;
  guid: string;
  /** Of mdadm --examine, when it is a member of an array. */
  raid?: RaidMember;
  signature?: Signature;
  /** Signature areas are all zero. */
  blank: boolean;
};

/** `bytes`: as large as the file system says that it is. */
export type Signature = { type: string; uuid: string; bytes?: number };

export type RaidMember = {
  uuid: string;
  level: number;
  devices: number;
  /** Its place among the members; `spare` has none. */
  role: number | "spare";
  events: number;
  /** What it knows of all places, one letter each: A active, R being replaced, `.` missing. */
  view: string;
  /** Whether it was being written or synchronised when its superblock was last updated. */
  dirty: boolean;
};

/** An array that runs. */
export type ObservedArray = {
  /** `md127` */
  name: string;
  uuid: string;
  level: number;
  devices: number;
  /** Places without a member in step. */
  degraded: number;
  /** Partitions that are members or spares, and have not failed. */
  members: readonly string[];
  /** What the kernel is at: `idle`, `resync`, `recover`, `check`, `reshape`. */
  action: string;
  /** What makes it consistent after a power cut: `resync`, `bitmap`, `ppl`. */
  policy: string;
  bytes: number;
  signature?: Signature;
  /** Why its contents are unknown. */
  probeError?: string;
  blank: boolean;
};

export type Observed = {
  disks: readonly ObservedDisk[];
  arrays: readonly ObservedArray[];
  /** Mounted device names and where: `md127` → `/data`. */
  mounts: readonly { device: string; target: string }[];
  /** Device names in use as swap. */
  swaps: readonly string[];
};
