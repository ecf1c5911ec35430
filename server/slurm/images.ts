import { naturalOrder } from "../../common/natural-order.ts";
import { hostArchitecture, imageArchitectures } from "../model/image-architecture.ts";
import type { ImageCatalog, ImageVersion } from "../model/image.ts";
import type { SlurmImage } from "../model/slurm.ts";
import { hasSlurm, missingSlurmPackages, slurmVersionOf } from "./installation.ts";

/** The image that the controller runs from, and its version of Slurm. */
export type ControllerImage = { image: ImageVersion; slurmVersion: string };

/** Returns which of Slurm's packages each image lacks, with one entry for each of its architectures. */
export function inspectImages(references: Iterable<string>, catalog: ImageCatalog): SlurmImage[] {
  return [...new Set(references)].flatMap((reference): SlurmImage[] => {
    const versions = imageArchitectures.flatMap(
      (architecture) => catalog.find(reference, architecture) ?? [],
    );
    if (versions.length === 0)
      return [
        { reference, architecture: hostArchitecture, missingPackages: missingSlurmPackages(undefined) },
      ];
    return versions.map((image) => ({
      reference,
      architecture: image.architecture,
      version: image.version,
      missingPackages: missingSlurmPackages(image),
    }));
  });
}

/** Returns the image version that must be built for the controller if none of the nodes' images is for the head's architecture. */
export function lackingControllerImage(images: readonly SlurmImage[]): SlurmImage[] {
  const [first] = images;
  if (first === undefined || images.some(({ architecture }) => architecture === hostArchitecture)) return [];
  return [
    { reference: first.reference, architecture: hostArchitecture, missingPackages: first.missingPackages },
  ];
}

/** Returns the image with the newest Slurm that this machine can run. Slurm supports nodes that are older than the controller, but not newer ones. */
export function controllerImage(images: readonly ImageVersion[]): ControllerImage | undefined {
  return images
    .filter((image) => image.architecture === hostArchitecture && hasSlurm(image))
    .map((image) => ({ image, slurmVersion: slurmVersionOf(image) }))
    .toSorted(
      (left, right) =>
        naturalOrder(right.slurmVersion, left.slurmVersion) || right.image.builtAtMs - left.image.builtAtMs,
    )[0];
}
