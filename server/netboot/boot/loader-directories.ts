import { join } from "node:path";
import { arm64Loaders, packagedLoaderDirectories, loaderImage } from "../../state/model/arch.ts";
import type { ImageCatalog } from "../../state/model/image.ts";

type Site = { loaderDirectory: string; stateDirectory: string };

/** Returns the directory of the GRUB images that the head builds when it starts. */
export function builtLoaders({ stateDirectory }: Site): string {
  return join(stateDirectory, "loaders");
}

/**
 * Returns the directories that hold boot loaders, in search order. The last one is inside the arm64 image. It is omitted if `file` is not
 * an arm64 loader, to save a lookup in the image store.
 */
export function loaderDirectories(site: Site, catalog: Pick<ImageCatalog, "find">, file?: string): string[] {
  const isInImage = file === undefined || arm64Loaders.includes(file.replace(/^\/+/, ""));
  const image = isInImage ? catalog.find(loaderImage.name, "arm64") : undefined;
  return [
    site.loaderDirectory,
    builtLoaders(site),
    ...packagedLoaderDirectories,
    ...(image === undefined ? [] : [join(image.root, loaderImage.directory)]),
  ];
}
