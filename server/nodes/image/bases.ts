import { AppError } from "../../base/lib/errors.ts";
import { imageDefinitions } from "../../paths.ts";
import { currentTag, isImageName, parseReference } from "../../state/model/image-reference.ts";
import { type ImageVersion, newestFirst } from "../../state/model/image.ts";
import type { BuildOptions } from "./build.ts";
import { readDefinition } from "./definition.ts";
import { parseContainerReference } from "./edit/container-reference.ts";
import { isDerivedDefinition } from "./edit/derived-definition.ts";
import { findDefinition, findSiteDefinition, type SiteDefinitions } from "./find-definition.ts";
import { previousVersion, type Recipe, resolveRecipe } from "./recipe.ts";
import { restoredAdditions } from "./saved-recipes.ts";
import { readHistory } from "./tags.ts";
import { createImageCatalog, findUnreadable, manifestOf, tagOfLink } from "./versions.ts";

export type PlanOptions = Pick<BuildOptions, "store" | "tag" | "architecture" | "nodeBinary"> &
  SiteDefinitions;

/** Returns the image in the store that a recipe builds on, or takes its kernel from. */
export function baseReferenceOf({ bootstrap, derived }: Recipe): string | undefined {
  if (bootstrap !== undefined)
    return isDerivedDefinition(bootstrap) ? undefined : readDefinition(bootstrap).kernelOf;
  return parseContainerReference(derived?.from ?? "") === undefined ? derived?.from : undefined;
}

/**
 * Returns the base that an update has given the image, while `from` still selects an older one. The next build would otherwise undo
 * the update. A base that has had the tag of `from` does not count, because the administrator has then rolled it back.
 */
export function updatedBase(
  name: string,
  from: string | undefined,
  options: PlanOptions,
): ImageVersion | undefined {
  const { store, architecture } = options;
  const previous = previousVersion(name, options);
  const recorded = previous && manifestOf(previous)?.base;
  if (from === undefined || recorded?.from !== from) return undefined;
  const catalog = createImageCatalog(store);
  const [used, selected] = [catalog.find(recorded.reference, architecture), catalog.find(from, architecture)];
  if (used === undefined || manifestOf(used)?.isUpdate !== true) return undefined;
  if (selected !== undefined && newestFirst(used, selected) >= 0) return undefined;
  const { tag = currentTag } = parseReference(from) ?? {};
  const wasRolledBack = readHistory(store, used.name).some(
    (move) => move.version === used.version && tagOfLink(move.tag) === tag,
  );
  return wasRolledBack ? undefined : used;
}

/** Returns the version that `from` selects or, if that image has no current version yet, the recipe for one. */
export function findBase(
  name: string,
  from: string,
  options: PlanOptions,
  dependents: readonly string[],
): ImageVersion | Recipe {
  const { store, architecture } = options;
  const catalog = createImageCatalog(store);
  const base = updatedBase(name, from, options) ?? catalog.find(from, architecture);
  if (base !== undefined) return base;
  const unreadable = findUnreadable(catalog, from);
  if (unreadable !== undefined)
    throw new AppError("environment", unreadable.message, { hint: unreadable.hint });
  if (dependents.includes(from)) {
    throw new AppError(
      "invalid",
      `images are built from each other: ${[...dependents, name, from].join(" from ")}`,
    );
  }
  const other = catalog.find(from);
  const isDefined = (): boolean =>
    (findSiteDefinition(options, from) ?? findDefinition(imageDefinitions, from)) !== undefined ||
    (other !== undefined && manifestOf(other)?.additions?.from !== undefined) ||
    restoredAdditions(store, from, currentTag)?.from !== undefined;
  if (isImageName(from) && isDefined()) return resolveRecipe({ name: from }, { ...options, tag: currentTag });
  if (other !== undefined) {
    throw new AppError(
      "invalid",
      `the base image ${from} is built for ${other.architecture}, not ${architecture}`,
      {
        hint: `--architecture ${other.architecture}, or first build or import the base with --architecture ${architecture}`,
      },
    );
  }
  throw new AppError("not-found", `the base image ${from} of ${name} was not found in ${store}`, {
    hint: "provision list-images",
  });
}
