import { naturalOrder } from "../../common/natural-order.ts";
import { manifestOf } from "../image/versions.ts";
import { hostArchitecture } from "../model/image-architecture.ts";
import type { ImageCatalog, ImageVersion } from "../model/image.ts";
import { type SlurmImage, slurmPackages } from "../model/slurm.ts";

/** The image that the controller runs from, and its version of Slurm. */
export type ControllerImage = { image: ImageVersion; slurmVersion: string };

/** Returns which of Slurm's packages each image lacks. */
export function inspectImages(references: Iterable<string>, catalog: ImageCatalog): SlurmImage[] {
  return [...new Set(references)].map((reference) => {
    const image = catalog.find(reference);
    const installed = image === undefined ? {} : (manifestOf(image)?.packages ?? {});
    const missingPackages = slurmPackages.filter((name) => installed[name] === undefined);
    return { reference, ...(image === undefined ? {} : { version: image.version }), missingPackages };
  });
}

/** Returns the image with the newest Slurm that this machine can run. Slurm supports nodes that are older than the controller, but not newer ones. */
export function controllerImage(images: readonly ImageVersion[]): ControllerImage | undefined {
  return images
    .filter((image) => image.architecture === hostArchitecture)
    .flatMap((image) => {
      const installed = manifestOf(image)?.packages ?? {};
      const isComplete = slurmPackages.every((name) => installed[name] !== undefined);
      return isComplete ? [{ image, slurmVersion: installed["slurmctld"] ?? "" }] : [];
    })
    .toSorted(
      (left, right) =>
        naturalOrder(right.slurmVersion, left.slurmVersion) || right.image.builtAtMs - left.image.builtAtMs,
    )[0];
}
