import { AppError, orUndefined, type ValidationError } from "../../base/lib/errors.ts";
import { findRequested } from "../../nodes/image/build-recipe.ts";
import { siteDefinitions } from "../../nodes/image/find-definition.ts";
import { resolveRecipe } from "../../nodes/image/recipe.ts";
import { findAll } from "../../nodes/image/versions.ts";
import { pinnedNode } from "../../paths.ts";
import type { Config } from "../../state/config/config.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import { currentTag, parseReference } from "../../state/model/image-reference.ts";
import type { ImageCatalog } from "../../state/model/image.ts";
import { bytesOf, definedImages, kindOf, type SiteFiles, siteFilesOf } from "../../state/model/site-files.ts";
import { entriesInEffect } from "../../state/site-files/own-files.ts";
import { unpackDefinitions } from "../../state/site-files/tree.ts";

/** `error` is set if the build cannot succeed. */
export type Build = {
  name: string;
  reference: string;
  command: string;
  reason: string;
  error?: ValidationError;
};

/** Returns the builds that the referenced images need to match their applied definitions. A base comes before the images on it. */
export async function pendingBuilds(
  { config, catalog }: { config: Config; catalog: ImageCatalog },
  files: SiteFiles,
  references: Iterable<string>,
): Promise<Build[]> {
  const applied = siteFilesOf(entriesInEffect(config, files, (path) => kindOf(path) === "image"));
  const defined = new Set(definedImages(applied));
  if (defined.size === 0) return [];
  using unpacked = unpackDefinitions(applied.values());
  const places = {
    store: config.imageStore,
    siteDirectory: siteDefinitions(config.file),
    appliedDirectory: unpacked.path,
  };
  const builds: Build[] = [];
  const visited = new Set<string>();

  const needsBuild = async (reference: string, architecture: ImageArchitecture): Promise<boolean> => {
    const { name = reference, tag = currentTag, version } = parseReference(reference) ?? {};
    if (version !== undefined) return false;
    const command = buildCommand(name, tag, architecture);
    if (visited.has(command)) return builds.some((build) => build.command === command);
    visited.add(command);
    const options = { ...places, tag, architecture, nodeBinary: pinnedNode };
    const base = orUndefined(() => resolveRecipe({ name }, options))?.derived?.from;
    const add = (reason: string, error?: ValidationError): true => {
      builds.push({ name, reference, command, reason, ...(error && { error }) });
      return true;
    };
    if (base !== undefined && (await needsBuild(base, architecture))) return add(`its base ${base} changes`);
    if (!defined.has(name)) return false;
    const built = catalog.find(reference, architecture);
    try {
      const matching = await findRequested({ name }, options);
      if (built !== undefined && matching !== undefined && built.inputsDigest === matching.inputsDigest)
        return false;
    } catch (error) {
      if (!(error instanceof AppError)) throw error;
      // Other errors concern this machine, such as a Node binary that the build downloads first.
      if (error.code === "invalid" || error.code === "not-found")
        return add(error.message, baseError(applied, name, error));
    }
    return add(
      built === undefined
        ? "the image is not built, so its nodes cannot boot"
        : "the image differs from its definition or base",
    );
  };

  for (const reference of references) {
    const built = findAll(catalog, reference).map(({ architecture }) => architecture);
    for (const architecture of built.length === 0 ? [hostArchitecture] : built)
      await needsBuild(reference, architecture);
  }
  return builds;
}

function buildCommand(name: string, tag: string, architecture: ImageArchitecture): string {
  const tagFlag = tag === currentTag ? "" : ` --tag ${tag}`;
  return `provision build-image ${name}${tagFlag}${architecture === hostArchitecture ? "" : ` --architecture ${architecture}`}`;
}

function baseError(files: SiteFiles, name: string, { message }: AppError): ValidationError {
  const path = `images.d/${name}/image.yaml`;
  const lines = bytesOf(files.get(path) ?? { path })
    .toString()
    .split("\n");
  return {
    source: `${path}:${
      Math.max(
        0,
        lines.findIndex((line) => /^from\s*:/.test(line)),
      ) + 1
    }`,
    path: [],
    message,
  };
}
