import { z } from "zod";
import { optional } from "../../../base/lib/described.ts";
import {
  choice,
  flag,
  list,
  mountOptions,
  name,
  octal,
  oneLine,
  read,
  settingHints,
  thing,
  whole,
  words,
} from "./field-types.ts";
import { isSize, isSizeRange } from "./words.ts";

export const disk = thing({
  path: optional(oneLine, "The disk's name in `/dev/disk/by-path`. `*` and `?` are wildcards."),
  serial: optional(oneLine, "The disk's serial number."),
  model: optional(oneLine, "The disk's model."),
  size: optional(
    read((text) => isSizeRange(text) || undefined, "a size such as 18GB or 17GB-19GB"),
    "A size such as `18GB`, which matches within 5 %, or a range such as `17GB-19GB`.",
  ),
  bus: optional(choice(["scsi", "sata", "nvme", "virtio"]), "The bus that the disk is attached to."),
  rotational: optional(flag, "`true` for hard disks, `false` for SSDs."),
  count: optional(
    whole(1, 1024, "a number of disks"),
    "The number of disks that must match. Default: 1 if the selector identifies a single disk, otherwise all that match.",
  ),
});

const share = (form: string) =>
  read((text) => text === "rest" || /^(?:[1-9]\d?|100)%$/.test(text) || isSize(text) || undefined, form);

export const array = thing({
  level: optional(z.literal([0, 1, 5, 6, 10], "expected 0, 1, 5, 6 or 10"), "The RAID level. Required."),
  disks: optional(
    list(name, "disk selector names"),
    "The names of disk selectors. Every matching disk becomes a member. Required.",
  ),
  size: optional(
    share("a share of each disk such as 10GB, 50% or rest"),
    "The share of each disk, when other arrays or file systems use the same disks: a size such as `10GB`, a percentage, or `rest`. Default: the whole disk.",
  ),
  spares: optional(
    list(name, "disk selector names"),
    "The names of disk selectors for hot spares. Not for RAID 0.",
  ),
  chunk: optional(
    read((text) => isSize(text) || undefined, "a size such as 64KiB"),
    "The chunk size: a power of two from `4KiB` up. Not for RAID 1.",
  ),
  scrub: optional(
    oneLine,
    "When to check the array, as a cron expression such as `0 3 * * 0`, or `never`. Default: `0 3 1 * *`, which is monthly. Not for RAID 0.",
  ),
});

export const filesystem = thing({
  on: optional(
    z
      .union(
        [z.strictObject({ array: name }), z.strictObject({ disk: name })],
        "expected {array: NAME} or {disk: NAME}",
      )
      .register(settingHints, { notation: "carrier" }),
    "The array or the single disk that holds the file system. On a disk, it gets one partition. In YAML, `{array: NAME}` or `{disk: NAME}`. Required.",
  ),
  type: optional(
    choice(["ext4", "xfs", "btrfs", "swap"]),
    "The file system type. The image must contain its tools. Required.",
  ),
  size: optional(
    share("a share of the disk such as 10GB, 50% or rest"),
    "The size of its partition, when it [shares a disk](storage.md#share-one-disk): a size such as `10GB`, a percentage, or `rest`. Not on an array. Default: the whole disk.",
  ),
  label: optional(
    words(/^[A-Za-z0-9_.-]{1,16}$/, "a label of at most 16 letters, digits, dots, hyphens and underscores"),
    "The file system label: at most 16 characters, 15 for swap and 12 for xfs.",
  ),
  options: optional(mountOptions, "Mount options, one per list item."),
  mode: optional(octal, "The permissions of the top directory in octal, such as `1777`. Not for swap."),
  scratch: optional(
    flag,
    "Marks the contents as disposable: at a boot, or when the disks change while it is not mounted, Provision recreates the file system if it is damaged, and its array if that has lost too many disks. It does so only on disks that it owns. Default: `false`.",
  ),
});
