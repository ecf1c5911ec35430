import type { ImageArchitecture } from "./image-architecture.ts";
import type { ImageResponse, ImagesResponse } from "./responses/images.ts";

/** One immutable version of a node image in the image store. All paths are absolute. */
export type ImageVersion = Omit<ImageResponse, "users">;

/** Read access to the image store for the boot services. It reads the disk, so do not call it while handling a DHCP packet. */
export type ImageCatalog = {
  /**
   * Resolves `name` (its current version), `name@version` or `name:tag`. With `architecture`, it returns only a version for
   * that architecture. Without it, a tag that has several resolves to the version for this machine.
   */
  find: (reference: string, architecture?: ImageArchitecture) => ImageVersion | undefined;
  list: () => readonly ImageVersion[];
  /** Returns the versions that `find` and `list` leave out because of their manifests. */
  unreadable: () => readonly UnreadableImage[];
};

/** Returns a `find` that caches its results. Create a new one for each request or change. */
export function cachedFind(catalog: Pick<ImageCatalog, "find">): ImageCatalog["find"] {
  const images = new Map<string, ImageVersion | undefined>();
  return (reference, architecture) => {
    const key = `${reference} ${architecture}`;
    if (!images.has(key)) images.set(key, catalog.find(reference, architecture));
    return images.get(key);
  };
}

/** A version whose manifest is missing, damaged or from a newer Provision. */
export type UnreadableImage = ImagesResponse["unreadable"][number];

/** The users of an image or of one of its versions, according to the configuration and the nodes' boot records. */
export type ImageUsers = ImageResponse["users"];
