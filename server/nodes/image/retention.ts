import { type ImageVersion, newestFirst } from "../../state/model/image.ts";

export type Kept = {
  /** Versions without a tag that each image keeps for each architecture, the newest. */
  untagged: number;
  isUsed: (image: ImageVersion) => boolean;
  /** What a rollback of one of the image's tags would go back to. */
  isWayBack: (image: ImageVersion) => boolean;
};

/** Versions that nobody needs: no tag, no user, nobody's way back, and not among the newest of their image and architecture. */
export function collectable(images: readonly ImageVersion[], kept: Kept): ImageVersion[] {
  return [...Map.groupBy(images, (image) => `${image.name} ${image.architecture}`).values()].flatMap(
    (versions) => {
      const untagged = versions.filter((image) => image.tags.length === 0).sort(newestFirst);
      return untagged.slice(kept.untagged).filter((image) => !kept.isUsed(image) && !kept.isWayBack(image));
    },
  );
}
