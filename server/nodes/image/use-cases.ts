import { ImageLibrary } from "./library.ts";
import { systemClock } from "../../base/lib/clock.ts";
import type { ImageResponse } from "../../state/model/responses/images.ts";
import type { UnreadableImage } from "../../state/model/image.ts";
import { type ImageUseDeps, imageUses } from "./uses.ts";

/** Lists the versions in the image store. `library` tags and removes them. */
export class ImageUseCases {
  readonly #deps: ImageUseDeps;
  readonly library: ImageLibrary;

  constructor(deps: ImageUseDeps) {
    this.#deps = deps;
    this.library = new ImageLibrary({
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
}
