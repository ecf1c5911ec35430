import { z } from "zod";
import { checksumsSchema } from "../checksums.ts";
import { imageArchitectures } from "../image-architecture.ts";
import { imageSystemSchema } from "../image-system.ts";
import { rootVeritySchema } from "../root-verity.ts";
import { dryRun, flag, named, number, optionalNumber, optionalText, text, texts } from "./fields.ts";

const users = z.strictObject({
  site: flag.describe("True if the head's configuration refers to the image."),
  groups: texts.describe("The groups that refer to the image."),
  nodes: texts.describe("The nodes that refer to the image."),
  running: texts.describe("The nodes that have booted the image and are not known to have stopped."),
  slurm: flag
    .exactOptional()
    .describe("Set if the head runs Slurm's controller or accounting from the image."),
});

export const outdatedReasons = ["old", "behind-base", "old-nodejs"] as const;

const outdated = z.strictObject({
  reasons: z
    .array(z.enum(outdatedReasons))
    .describe(
      "`old`: the packages are older than `imageMaxAgeDays`. `behind-base`: a base has a newer version. `old-nodejs`: the head brings a newer Node.js.",
    ),
  message: text.describe("The reasons as a sentence."),
  hint: text.describe("The next step of the update."),
});

export const imageSchema = named("Image", "One immutable version of a node image.", {
  name: text.describe("The name of the image, such as `debian-13`."),
  version: text.describe("The build date and the start of `inputsDigest`, such as `20261122-3f9a1c04`."),
  architecture: z.enum(imageArchitectures).describe("The architecture of the nodes that can boot it."),
  root: text.describe("The absolute path of the root file system, which is exported read-only."),
  kernel: text.describe("The absolute path of the kernel."),
  initrd: text.describe("The absolute path of the initrd."),
  kernelVersion: text.describe("The release of the kernel."),
  kernelArguments: texts.describe("The kernel arguments in the image's definition."),
  builtAtMs: number.describe("When the version was built."),
  sequence: optionalNumber.describe(
    "A later build of the image has a higher number. Absent in older images.",
  ),
  inputsDigest: text.describe("The SHA-256 of the definition and all inputs: the cache key of a build."),
  current: flag.describe("True for the version that nodes boot if they specify only the image's name."),
  tags: texts.describe("All tags of this version, including `current`, in sorted order."),
  squashfs: optionalText.describe("The root file system as one compressed file."),
  squashfsBytes: optionalNumber.describe("The size of the `squashfs` file."),
  verity: rootVeritySchema.exactOptional().describe("Present if nodes check `squashfs` with dm-verity."),
  checksums: checksumsSchema
    .exactOptional()
    .describe(
      "The size and SHA-256 of the kernel, the initrd and the boot loaders, by absolute path. Absent in older images.",
    ),
  initrdFeatures: texts.exactOptional().describe("What the initrd can do. Absent in older images."),
  source: optionalText.describe("The origin of an image that was not built from a definition."),
  system: imageSystemSchema.exactOptional().describe("Absent without systemd, and in older images."),
  bytes: number.describe("The size of the root file system, the kernel and the initrd."),
  users: users.describe("What uses this version, according to the inventory and the nodes' boots."),
  packagesAtMs: optionalNumber.describe("When all packages were last up to date. Only for a version in use."),
  outdated: outdated.exactOptional().describe("Present if the version is in use and needs an update."),
});
export type ImageResponse = z.output<typeof imageSchema>;

export const unreadableImageSchema = z
  .strictObject({ name: text, version: text, tags: texts, message: text, hint: text })
  .describe("A version whose manifest is missing, damaged or too new.");

export type ImagesResponse = {
  images: readonly ImageResponse[];
  unreadable: readonly z.output<typeof unreadableImageSchema>[];
};

export const imageChangeSchema = z.strictObject({
  dryRun,
  lines: texts.describe("One line of text for each change."),
  changed: texts.describe("The versions that were removed or whose tags changed, as `NAME@VERSION`."),
  freedBytes: number.describe("The disk space that the removed versions used."),
  warnings: texts
    .exactOptional()
    .describe("What a promoted version lacks or changes, if it was forced or is a rollback."),
});
export type ImageChangeResponse = z.output<typeof imageChangeSchema>;
