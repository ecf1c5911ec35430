import { existsSync, globSync } from "node:fs";
import path from "node:path";
import { AppError } from "../../base/lib/errors.ts";
import { isImageName } from "../../state/model/image-reference.ts";
import { nearestName } from "../../state/model/nearest-name.ts";

/** Returns the directory of the site's own image definitions, which is beside the configuration file. */
export function siteDefinitions(configFile: string): string {
  return path.join(path.dirname(configFile), "images.d");
}

/** Returns the subdirectory of `directory` that defines the image `name`, if there is one. */
export function findDefinition(directory: string, name: string): string | undefined {
  const found = path.join(directory, name);
  return isImageName(name) && existsSync(path.join(found, "image.yaml")) ? found : undefined;
}

export type SiteDefinitions = {
  /** The definitions beside the configuration file. */
  siteDirectory: string;
  /** A temporary copy of the applied definitions that are in effect. */
  appliedDirectory?: string | undefined;
  /** Why the applied definitions are unknown. It is thrown only for a build that looks a definition up. */
  appliedError?: AppError | undefined;
};

/** Returns the directory with the site's definition of an image, if it has one. */
export function findSiteDefinition(
  { siteDirectory, appliedDirectory, appliedError }: SiteDefinitions,
  name: string,
): string | undefined {
  if (appliedError !== undefined) throw appliedError;
  return (appliedDirectory && findDefinition(appliedDirectory, name)) ?? findDefinition(siteDirectory, name);
}

/** Returns the error for a name that none of the directories defines. `hint` is used if no name is similar. */
export function noSuchDefinition(
  name: string,
  directories: readonly string[],
  hint?: string,
  appliedDirectory?: string,
): AppError {
  const files = directories
    .concat(appliedDirectory ?? [])
    .flatMap((cwd) => globSync("*/image.yaml", { cwd }));
  const names = [...new Set(files.map((file) => path.dirname(file)))].toSorted();
  const near = nearestName(name, names);
  const advice = near === undefined ? hint : `provision build-image ${near}`;
  return new AppError(
    "not-found",
    `image definition ${name} not found in ${directories.join(" or ")}; available: ${names.join(", ")}`,
    advice === undefined ? {} : { hint: advice },
  );
}
