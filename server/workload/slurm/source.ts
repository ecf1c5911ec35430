import type { ImageVersion } from "../../state/model/image.ts";
import { headHasPmix } from "./client.ts";
import { accountingImage, controllerImage } from "./images.ts";
import { hasSlurm } from "./installation.ts";
import type { LastGood } from "./last-good.ts";
import { findPmix } from "./pmix.ts";

/** The images from which the head runs Slurm's programs. */
export type Source = {
  /** The controller's image. */
  image: LastGood["image"];
  /** True if that image and all other images of Slurm nodes have PMIx. */
  hasPmix: boolean;
  /** The root of the image with slurmdbd and MariaDB, if there is one. */
  accountingRoot: string | undefined;
};

/** Chooses among the images of the Slurm nodes. Returns undefined if none can run the controller. */
export function sourceAmong(images: readonly ImageVersion[]): Source | undefined {
  const found = controllerImage(images);
  if (found === undefined) return undefined;
  const { root, architecture, name, version } = found.image;
  const description = `slurmctld ${found.slurmVersion} from ${name}@${version}`;
  // With MpiDefault=pmix, every job step fails where PMIx is missing.
  const hasPmix =
    headHasPmix(found.image) && images.filter(hasSlurm).every((each) => findPmix(each) !== undefined);
  return {
    image: { root, architecture, description },
    hasPmix,
    accountingRoot: accountingImage(images)?.root,
  };
}
