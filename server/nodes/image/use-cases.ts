import { ImageLibrary } from "./library.ts";
import { systemClock } from "../../base/lib/clock.ts";
import type {
  CollectImagesRequest,
  PromoteImageRequest,
  RemoveImageRequest,
  RollbackImageRequest,
} from "../../state/model/requests.ts";
import type { ImageResponse, ImageChangeResponse } from "../../state/model/responses/images.ts";
import type { UnreadableImage } from "../../state/model/image.ts";
import { currentTag } from "../../state/model/image-reference.ts";
import { type ImageUseDeps, imageUses } from "./uses.ts";

/** Number of untagged versions of each image that `collect` retains by default. */
const defaultKeep = 3;

/** Lists, tags and removes the versions in the image store. */
export class ImageUseCases {
  readonly #deps: ImageUseDeps;
  readonly #library: ImageLibrary;

  constructor(deps: ImageUseDeps) {
    this.#deps = deps;
    this.#library = new ImageLibrary({
      store: deps.config.imageStore,
      catalog: deps.catalog,
      clock: systemClock,
      uses: () => imageUses(deps),
    });
  }

  /** Returns every version with the groups and nodes that use it. */
  list(): ImageResponse[] {
    const uses = imageUses(this.#deps);
    return this.#deps.catalog.list().map((image) => ({ ...image, users: uses.ofVersion(image) }));
  }

  /** Returns the versions that `list` leaves out, with the reason. */
  unreadable(): readonly UnreadableImage[] {
    return this.#deps.catalog.unreadable();
  }

  /** Moves a tag to a version. */
  promote({
    reference,
    tag = currentTag,
    dryRun = false,
    architecture,
    withoutStandby,
  }: PromoteImageRequest): ImageChangeResponse {
    return this.#library.promote(reference, tag, dryRun, architecture, withoutStandby);
  }

  /** Moves a tag back to its previous version. */
  rollback({
    name,
    tag = currentTag,
    dryRun = false,
    architecture,
    withoutStandby,
  }: RollbackImageRequest): ImageChangeResponse {
    return this.#library.rollback(name, tag, dryRun, architecture, withoutStandby);
  }

  /** Removes an image, a version or a tag. */
  remove({ reference, dryRun = false, architecture }: RemoveImageRequest): Promise<ImageChangeResponse> {
    return this.#library.remove(reference, dryRun, architecture);
  }

  /** Removes old versions that are neither tagged nor in use. */
  collect({ name, keep = defaultKeep, dryRun = false }: CollectImagesRequest): Promise<ImageChangeResponse> {
    return this.#library.collect(name, keep, dryRun);
  }
}
