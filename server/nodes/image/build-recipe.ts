import type { ImageVersion } from "../../state/model/image.ts";
import { currentTag } from "../../state/model/image-reference.ts";
import { baseReferenceOf, findBase, type PlanOptions, updatedBase } from "./bases.ts";
import { buildImage, type BuildResult, builtVersion } from "./build.ts";
import { versionWithDigest } from "./reuse.ts";
import { parseContainerReference } from "./edit/container-reference.ts";
import { prepareArchitecture, withNodeFor } from "./cross-build.ts";
import { checkBase, derivationDigest, deriveImage } from "./edit/derive.ts";
import { isDerivedDefinition, readDerivedDefinition } from "./edit/derived-definition.ts";
import {
  buildFromContainer,
  type ContainerBuild,
  containerBuildDigest,
  type ContainerOptions,
} from "./edit/from-container.ts";
import type { Warn } from "./definition.ts";
import { type BuildRequest, type Recipe, resolveRecipe } from "./recipe.ts";
import type { SiteDefinitions } from "./find-definition.ts";

export type RequestOptions = ContainerOptions & SiteDefinitions;

/** Builds and tags an image. A base image that is defined but has never been built is built first. */
export async function buildRequested(request: BuildRequest, options: RequestOptions): Promise<BuildResult> {
  const recipe = resolveRecipe(request, options);
  return await buildRecipe(recipe, await prepareArchitecture(options), []);
}

/** Validates a request. Returns the existing version with identical inputs, or undefined if a build is needed. */
export async function findRequested(
  request: BuildRequest,
  options: PlanOptions & { force?: boolean; onNote?: Warn },
): Promise<ImageVersion | undefined> {
  const recipe = resolveRecipe(request, options);
  return options.force === true ? undefined : await findBuilt(recipe, withNodeFor(options), []);
}

/** `dependents` are the images that wait for this one. */
export async function buildRecipe(
  recipe: Recipe,
  options: RequestOptions,
  dependents: readonly string[],
): Promise<BuildResult> {
  const { name, bootstrap = "", derived, additions } = recipe;
  const container = containerBuildOf(recipe, options);
  if (container !== undefined) return await buildFromContainer(container, options);
  if (derived === undefined) {
    const base = options.base ?? updatedBase(name, baseReferenceOf(recipe), options);
    return await buildImage({ ...options, base, definitionDirectory: bootstrap });
  }
  let base: ImageVersion;
  let from = 0;
  const baseOptions: RequestOptions = {
    ...options,
    onProgress: ({ phase, percent }) => {
      from = 60;
      options.onProgress({ phase: `base image: ${phase}`, percent: Math.floor((percent * from) / 100) });
    },
  };
  if (recipe.bootstrap === undefined) {
    const found = options.base ?? findBase(name, derived.from, options, dependents);
    const first = { ...baseOptions, force: false, tag: currentTag };
    base = "root" in found ? found : (await buildRecipe(found, first, [...dependents, name])).version;
  } else {
    const untagged = { ...baseOptions, tag: undefined, resultTag: options.tag };
    base = (await buildRecipe({ name, bootstrap }, untagged, dependents)).version;
  }
  return await deriveImage(
    { name, base, definition: derived, additions },
    {
      ...options,
      onProgress: ({ phase, percent }) =>
        options.onProgress({ phase, percent: Math.floor(from + (percent * (100 - from)) / 100) }),
    },
  );
}

async function findBuilt(
  recipe: Recipe,
  options: PlanOptions,
  dependents: readonly string[],
): Promise<ImageVersion | undefined> {
  const { name, bootstrap, derived, additions } = recipe;
  const container = containerBuildOf(recipe, options);
  if (container !== undefined)
    return versionWithDigest(name, await containerBuildDigest(container, options), options);
  if (derived === undefined) {
    const base = updatedBase(name, baseReferenceOf(recipe), options);
    return await builtVersion({ ...options, base, definitionDirectory: bootstrap ?? "" });
  }
  const found =
    bootstrap === undefined ? findBase(name, derived.from, options, dependents) : { name, bootstrap };
  const base = "root" in found ? found : await findBuilt(found, options, [...dependents, name]);
  if (base === undefined) return undefined;
  const derivation = { name, base, definition: derived, additions };
  checkBase(derivation);
  return versionWithDigest(name, derivationDigest(derivation), options);
}

/** Returns the build that a recipe consists of, if that starts from a container image. */
function containerBuildOf(
  { name, bootstrap, derived, additions }: Recipe,
  { architecture }: PlanOptions,
): ContainerBuild | undefined {
  const definition =
    derived ??
    (bootstrap !== undefined && isDerivedDefinition(bootstrap)
      ? readDerivedDefinition(bootstrap, name, architecture)
      : undefined);
  const container = parseContainerReference(definition?.from ?? "");
  return definition === undefined || container === undefined
    ? undefined
    : { name, container, definition, additions };
}
