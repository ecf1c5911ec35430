import type { ImageArchitecture } from "./image-architecture.ts";
import type { ImageResponse, ImagesResponse } from "./responses/images.ts";

/** One immutable version of a node image in the image store. All paths are absolute. */
export type ImageVersion = Omit<ImageResponse, "users" | "packagesAtMs" | "outdated">;

/** Returns `name@version`, by which commands and the catalog find exactly this version. */
export function referenceOf({ name, version }: Pick<ImageVersion, "name" | "version">): string {
  return `${name}@${version}`;
}

type Build = Pick<ImageVersion, "sequence" | "builtAtMs">;

/** Compares two versions of one image. The time decides only between versions of earlier releases, which have no sequence number. */
export function newestFirst(left: Build, right: Build): number {
  return (right.sequence ?? 0) - (left.sequence ?? 0) || right.builtAtMs - left.builtAtMs;
}

/** Read access to the image store for the boot services. It reads the disk, so do not call it while handling a DHCP packet. */
export type ImageCatalog = {
  /**
   * Finds an image version by `name` (the current version), `name@version` or `name:tag`. With `architecture`, only a version for that
   * architecture is returned. Without it, the head's own architecture is preferred.
   */
  find: (reference: string, architecture?: ImageArchitecture) => ImageVersion | undefined;
  list: () => readonly ImageVersion[];
  /** Returns the versions whose manifest cannot be read. `find` and `list` leave them out. */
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

/** The nodes, groups and head configuration that use an image or one of its versions. */
export type ImageUsers = ImageResponse["users"];

/** Returns true if the version's initrd fetches the node's secrets over TLS. No other version boots. */
export function hasTlsInitrd(image: Pick<ImageVersion, "initrdFeatures">): boolean {
  return image.initrdFeatures?.includes("tls") === true;
}
