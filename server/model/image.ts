import type { ImageSystem } from "./image-system.ts";
import type { ImageArchitecture } from "./image-architecture.ts";

/** One immutable version of a node image in the image store. All paths are absolute. */
export type ImageVersion = {
  /** `debian-13` */
  name: string;
  /** `20261122-3f9a1c04`: the day it was built and the start of its inputs' digest. */
  version: string;
  architecture: ImageArchitecture;
  /** Directory of the root file system, exported read-only. */
  root: string;
  kernel: string;
  initrd: string;
  kernelVersion: string;
  /** From the image's definition. */
  kernelArguments: readonly string[];
  builtAtMs: number;
  /** SHA-256 of the definition and of what went in, in hexadecimal: the cache key. */
  inputsDigest: string;
  /** The version that nodes boot which name only the image. */
  current: boolean;
  /** Every tag of this version, `current` among them, in order. */
  tags: readonly string[];
  /** The root as one file, for nodes that have it in memory; absent in versions of builders that made none. */
  squashfs?: string;
  /** Of it. */
  squashfsBytes?: number;
  /** Where it came from, if not from a definition. */
  source?: string;
  /** Absent for an image without systemd, and for one that an earlier release built. */
  system?: ImageSystem;
  /** Bytes of the root file system, the kernel and the initrd. */
  bytes: number;
};

/** What the boot path needs of the image store. Reads the disk, so never on a DHCP packet's way. */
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

/** Returns a `find` that reads the disk once for each question. Use a new one for each request or change. */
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

/** Who boots an image, or part of it: by name, and as the node's record of its boot says. */
export type ImageUsers = {
  /** The head's configuration. */
  site: boolean;
  /** Groups and nodes that name it. */
  groups: readonly string[];
  nodes: readonly string[];
  /** Nodes that have booted it and are not known to have ended. */
  running: readonly string[];
};
