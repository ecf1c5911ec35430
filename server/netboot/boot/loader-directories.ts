import { join } from "node:path";
import {
  amd64Ipxe,
  arm64Loaders,
  defaultLoaderDirectory,
  loaderImage,
  packagedLoaderDirectories,
  shim,
} from "../../state/model/arch.ts";
import type { ImageArchitecture } from "../../state/model/image-architecture.ts";
import type { ImageCatalog, ImageVersion } from "../../state/model/image.ts";

type Site = { loaderDirectory: string; stateDirectory: string; imageIpxe?: boolean | undefined };

/** Returns the directory of the GRUB images that the head builds when it starts. */
export function builtLoaders({ stateDirectory }: Site): string {
  return join(stateDirectory, "loaders");
}

/** Returns a catalog of the current versions in a list, for a command that has no access to the image store. */
export function currentImages(images: readonly ImageVersion[]): Pick<ImageCatalog, "find"> {
  return {
    find: (name, architecture) =>
      images.find((image) => image.current && image.name === name && image.architecture === architecture),
  };
}

/**
 * Returns the directories that may hold the boot loader `file`, in search order. Without `file`, it returns those of all loaders,
 * with the administrator's directory first.
 */
export function loaderDirectories(site: Site, catalog: Pick<ImageCatalog, "find">, file?: string): string[] {
  const name = file?.replace(/^\/+/, "");
  const inImage = (
    files: readonly string[],
    architecture: ImageArchitecture,
    directory: string,
  ): string[] => {
    const isThere = name === undefined || files.includes(name);
    const image = isThere ? catalog.find(loaderImage.name, architecture) : undefined;
    return image === undefined ? [] : [join(image.root, directory)];
  };
  const ipxe = site.imageIpxe === true ? inImage(amd64Ipxe, "amd64", loaderImage.directory) : [];
  const prefersImage = name !== undefined && site.loaderDirectory === defaultLoaderDirectory;
  return [
    ...(prefersImage ? [...ipxe, site.loaderDirectory] : [site.loaderDirectory, ...ipxe]),
    builtLoaders(site),
    ...packagedLoaderDirectories,
    ...inImage(Object.values(shim), "amd64", loaderImage.signedDirectory),
    ...inImage(arm64Loaders, "arm64", loaderImage.directory),
  ];
}
