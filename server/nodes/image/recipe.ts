import path from "node:path";
import { AppError } from "../../base/lib/errors.ts";
import { type ImageVersion, newestFirst, referenceOf } from "../../state/model/image.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import { currentTag, imageNameOf, isImageName, parseReference } from "../../state/model/image-reference.ts";
import { imageDefinitions } from "../../paths.ts";
import { type AddedFiles, findAddedFiles } from "./edit/added-files.ts";
import { parseContainerReference } from "./edit/container-reference.ts";
import { readDefinition, type Warn } from "./definition.ts";
import {
  type DerivedDefinition,
  isDerivedDefinition,
  noChanges,
  readDerivedDefinition,
} from "./edit/derived-definition.ts";
import {
  findDefinition,
  findSiteDefinition,
  noSuchDefinition,
  type SiteDefinitions,
} from "./find-definition.ts";
import { namesKernel, purgedKernels, replacedKernels } from "./edit/kernel-packages.ts";
import { packageNameOf } from "./edit/package-names.ts";
import type { Manifest } from "./manifest.ts";
import { restoredAdditions } from "./saved-recipes.ts";
import { createImageCatalog, manifestOf } from "./versions.ts";

/** The arguments of build-image that select what is built. */
export type BuildRequest = {
  name: string;
  /** A definition directory that takes precedence over all others. */
  definition?: string | undefined;
  from?: string | undefined;
  packages?: readonly string[] | undefined;
  /** The files for the entries of `packages` that stand for one. */
  addedFiles?: AddedFiles | undefined;
  removedPackages?: readonly string[] | undefined;
};

export type RecipeContext = SiteDefinitions & {
  onNote?: Warn;
  store: string;
  tag: string | undefined;
  architecture?: ImageArchitecture;
};

/** How to build an image. At least one of `bootstrap` and `derived` is set. */
export type Recipe = {
  name: string;
  /** Definition that needs no base in the store: mmdebstrap builds it, or it starts from a container image. If `derived` is set too, the result is its base. */
  bootstrap?: string;
  derived?: DerivedDefinition;
  additions?: NonNullable<Manifest["additions"]>;
};

const defaultBase = "debian-13";

/** Combines an image's definition, the additions of its earlier builds and those of the request. */
export function resolveRecipe(request: BuildRequest, context: RecipeContext): Recipe {
  const { name } = request;
  const previous = previousVersion(name, context);
  const earlier = earlierAdditions(name, previous, context);
  const packages = withOneKernel(addedPackages(request, earlier?.packages ?? []), request, previous, context);
  const addedFiles = findAddedFiles(path.join(context.store, name), packages, request.addedFiles);
  const added = Object.keys(addedFiles).length === 0 ? { packages } : { packages, addedFiles };
  const builtIn = findDefinition(imageDefinitions, name);
  // A site may have given its own image the name of one of Provision's definitions, such as rocky-9.
  const isOwn =
    earlier?.from !== undefined ||
    (isImported(previous, context.store) && (packages.length > 0 || name !== defaultBase));
  const directory = request.definition ?? findSiteDefinition(context, name) ?? (isOwn ? undefined : builtIn);
  if (!isImageName(name) && (directory !== undefined || packages.length > 0 || request.from !== undefined)) {
    throw new AppError("invalid", `${JSON.stringify(name)} is not a valid image name`, {
      hint: "a name of up to 63 lower-case letters, digits, dots and hyphens, such as compute",
    });
  }

  if (directory === undefined) {
    if (earlier?.from === undefined && packages.length === 0 && request.from === undefined) {
      if (builtIn !== undefined) {
        throw new AppError("not-found", `${name} was imported, so it has no definition to build`, {
          hint: `import it again, or replace it with Provision's image: provision build-image ${name} --definition ${builtIn}`,
        });
      }
      const hint = isImageName(name)
        ? `provision build-image ${name} --package PACKAGE to create the image`
        : undefined;
      throw noSuchDefinition(name, [context.siteDirectory, imageDefinitions], hint, context.appliedDirectory);
    }
    // An imported image has no definition, so packages are added to its present contents.
    const from =
      request.from ?? earlier?.from ?? (previous === undefined ? defaultBase : `${name}@${previous.version}`);
    checkNotOwnBase(name, from);
    return { name, derived: { ...noChanges, from, ...added }, additions: { from, packages } };
  }

  if (request.from !== undefined) {
    throw new AppError(
      "invalid",
      `cannot change the base of ${name}, because ${directory} defines the image`,
      {
        hint: "another image name, or set from in that definition",
      },
    );
  }
  const additions = packages.length === 0 ? {} : { additions: { packages } };
  const definition = isDerivedDefinition(directory)
    ? readDerivedDefinition(directory, name, context.architecture ?? hostArchitecture, context.onNote)
    : undefined;
  if (definition === undefined) checkDefinedName(directory, name, context.onNote);
  if (definition === undefined || parseContainerReference(definition.from) !== undefined) {
    if (packages.length === 0) return { name, bootstrap: directory };
    return { name, bootstrap: directory, derived: { ...noChanges, from: name, ...added }, ...additions };
  }
  const derived = { ...definition, ...added, packages: [...definition.packages, ...packages] };
  if (derived.from === name && builtIn !== undefined)
    return { name, bootstrap: builtIn, derived, ...additions };
  checkNotOwnBase(name, derived.from);
  return { name, derived, ...additions };
}

export function checkDefinedName(directory: string, name: string, warn: Warn): void {
  const defined = readDefinition(directory, warn).name;
  if (defined === name) return;
  throw new AppError("invalid", `${directory} defines the image ${defined}, not ${name}`, {
    hint: `set name to ${name} in its image.yaml`,
  });
}

/** Returns true if import-image has created the version, or the version that shell-image has copied it from. */
function isImported(version: ImageVersion | undefined, store: string): boolean {
  const source = version?.source;
  if (source === undefined || source.startsWith("from ")) return false;
  const original = /^shell in (.+)$/.exec(source)?.[1];
  return original === undefined || isImported(createImageCatalog(store).find(original), store);
}

/** Returns the newer of the current version and the version that has the tag. An image's first build for an architecture follows its other one. */
export function previousVersion(
  name: string,
  { store, tag, architecture }: Pick<RecipeContext, "store" | "tag" | "architecture">,
): ImageVersion | undefined {
  if (!isImageName(name)) return undefined;
  const catalog = createImageCatalog(store);
  const newest = (wanted?: ImageArchitecture): ImageVersion | undefined =>
    [name, ...(tag === undefined ? [] : [`${name}:${tag}`])]
      .flatMap((reference) => catalog.find(reference, wanted) ?? [])
      .toSorted(newestFirst)[0];
  return newest(architecture) ?? newest();
}

/** Returns the additions of the image's last build. A restored backup has them until the image is built again. */
function earlierAdditions(
  name: string,
  previous: ImageVersion | undefined,
  { store, tag = currentTag, architecture }: RecipeContext,
): Manifest["additions"] {
  const own = previous && manifestOf(previous)?.additions;
  const restoredFor = (each: string) => restoredAdditions(store, name, each, architecture);
  const isRebuilt = previous?.tags.includes(tag) === true && previous.architecture === architecture;
  if (own !== undefined && (isRebuilt || restoredFor(tag) === undefined)) return own;
  const restored = restoredFor(tag) ?? restoredFor(currentTag);
  if (restored === undefined) return undefined;
  // Packages were added to an import, which has another version now.
  const isReimported = previous !== undefined && restored.from?.startsWith(`${name}@`) === true;
  return isReimported ? { from: own?.from ?? referenceOf(previous), packages: restored.packages } : restored;
}

/** Leaves out the kernels that the request replaces or, if it names none, those that an earlier build has replaced. */
function withOneKernel(
  packages: readonly string[],
  { name, packages: requested = [] }: BuildRequest,
  previous: ImageVersion | undefined,
  { store, onNote }: RecipeContext,
): string[] {
  const kept = packages.filter((entry) => !requested.includes(entry));
  const purged = previous === undefined || namesKernel(requested) ? [] : purgedKernels(kept, previous, store);
  const dropped = [...replacedKernels(kept, requested), ...purged];
  if (dropped.length > 0)
    onNote?.(
      `${name} has one kernel, so it drops these added packages: ${dropped.map(packageNameOf).join(", ")}`,
    );
  return packages.filter((entry) => !dropped.includes(entry));
}

function addedPackages(
  { name, packages = [], removedPackages = [] }: BuildRequest,
  earlier: readonly string[],
): string[] {
  // A later entry replaces an earlier one that asks for another version of the package.
  const byName = new Map([...earlier, ...packages].map((entry) => [packageNameOf(entry), entry]));
  for (const removed of new Set(removedPackages.map(packageNameOf))) {
    if (byName.delete(removed)) continue;
    throw new AppError("invalid", `cannot remove ${removed}: it was not added to ${name} with --package`, {
      hint:
        earlier.length === 0
          ? "remove it from the image's definition"
          : `one of ${earlier.map(packageNameOf).join(", ")}`,
    });
  }
  return [...byName.values()].toSorted();
}

/** With a tag of the image itself as its base, every build would add another layer. */
function checkNotOwnBase(name: string, from: string): void {
  if (parseContainerReference(from) !== undefined) return;
  if (imageNameOf(from) !== name || parseReference(from)?.version !== undefined) return;
  throw new AppError("invalid", `${name} cannot be built from itself`, {
    hint: `another base, such as ${defaultBase}, or a fixed version: ${name}@VERSION`,
  });
}
