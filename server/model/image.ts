import type { ImageSystem } from "./image-system.ts";
import type { ImageArchitecture } from "./image-architecture.ts";

/** One immutable version of a node image in the image store. All paths are absolute. */
export type ImageVersion = {
  /** The name of the image, such as `debian-13`. */
  name: string;
  /** The build date and the first digits of `inputsDigest`, such as `20261122-3f9a1c04`. */
  version: string;
  architecture: ImageArchitecture;
  /** Directory of the root file system, exported read-only. */
  root: string;
  kernel: string;
  initrd: string;
  kernelVersion: string;
  /** The kernel arguments in the image's definition. */
  kernelArguments: readonly string[];
  builtAtMs: number;
  /** SHA-256 of the definition and all build inputs, in hexadecimal. It is the cache key of a build. */
  inputsDigest: string;
  /** True for the version that nodes boot if they specify only the image's name. */
  current: boolean;
  /** All tags of this version, including `current`, in sorted order. */
  tags: readonly string[];
  /** The root file system as one file, for nodes that load it into memory. Absent if the build did not create it. */
  squashfs?: string;
  /** The size of the `squashfs` file. */
  squashfsBytes?: number;
  /** The origin of an image that was not built from a definition. */
  source?: string;
  /** Absent for an image without systemd, and for one that an earlier release built. */
  system?: ImageSystem;
  /** Bytes of the root file system, the kernel and the initrd. */
  bytes: number;
};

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
export type UnreadableImage = {
  name: string;
  version: string;
  tags: readonly string[];
  message: string;
  hint: string;
};

/** The users of an image or of one of its versions, according to the configuration and the nodes' boot records. */
export type ImageUsers = {
  /** True if the head's configuration refers to the image. */
  site: boolean;
  /** The groups and nodes that refer to the image. */
  groups: readonly string[];
  nodes: readonly string[];
  /** The nodes that have booted the image and are not known to have stopped. */
  running: readonly string[];
};
