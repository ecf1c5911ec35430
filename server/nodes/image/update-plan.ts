import { AppError } from "../../base/lib/errors.ts";
import { currentTag, imageNameOf, parseReference } from "../../state/model/image-reference.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { originOf } from "./ancestry.ts";
import { baseReferenceOf, findBase, type PlanOptions } from "./bases.ts";
import type { Warn } from "./definition.ts";
import { isDerivedDefinition } from "./edit/derived-definition.ts";
import { packageManagerOf } from "./packages.ts";
import { type BuildRequest, previousVersion, type Recipe, resolveRecipe } from "./recipe.ts";
import { createImageCatalog, findUnreadable } from "./versions.ts";

/** One new version. It is built from a recipe on the result of the step before, or it is a copy of `original` with upgraded packages. */
export type UpdateStep = { name: string; tag: string | undefined } & (
  | { recipe: Recipe }
  | { original: ImageVersion; reason: string }
);

type Options = PlanOptions & { onNote?: Warn };

/** Returns the steps that update an image, starting with its lowest base. @throws AppError if one of them is impossible */
export function planUpdate(request: BuildRequest, options: Options): UpdateStep[] {
  return stepsFor(request, options.tag, options, []);
}

/** `sourceTag` selects the version whose additions and edits are kept. `dependents` are the images that wait for this one. */
function stepsFor(
  request: BuildRequest,
  sourceTag: string | undefined,
  options: Options,
  dependents: readonly string[],
): UpdateStep[] {
  const { name } = request;
  const { store, architecture, tag } = options;
  if (dependents.includes(name))
    throw new AppError(
      "invalid",
      `images are built from each other: ${[...dependents, name].join(" from ")}`,
    );
  const catalog = createImageCatalog(store);
  // Without its manifest, nothing tells what the version has in addition to its definition.
  const unreadable = findUnreadable(catalog, name);
  if (unreadable !== undefined)
    throw new AppError("environment", unreadable.message, { hint: unreadable.hint });
  const context = { ...options, tag: sourceTag };
  const previous = previousVersion(name, context);
  if (previous?.architecture === architecture) {
    const reason = whyNotRebuilt(previous, context);
    const changesRecipe =
      (request.definition ?? request.from ?? request.packages ?? request.removedPackages) !== undefined;
    if (reason !== undefined && !changesRecipe) return [upgradeStep(previous, reason, tag)];
    if (originOf(previous) === "shell") {
      throw new AppError("conflict", `cannot change and update ${name} at once, because ${reason}`, {
        hint: `provision build-image ${name} --update, which keeps those changes; a build without --update lacks them`,
      });
    }
  }
  const recipe = resolveRecipe(request, context);
  const step = { name, tag, recipe };
  const from = baseReferenceOf(recipe);
  if (from === undefined) return [step];
  const base = findBase(name, from, context, dependents);
  const { version, tag: baseTag = currentTag } = parseReference(from) ?? {};
  const isFixed = version !== undefined || (baseTag !== currentTag && baseTag !== tag);
  if (isFixed && "root" in base) return [upgradeStep(base, `${name} is built from ${from}`, undefined), step];
  return [...stepsFor({ name: imageNameOf(from) }, baseTag, options, [...dependents, name]), step];
}

/** Returns why a build would not have all that the version has. */
function whyNotRebuilt(image: ImageVersion, options: Options): string | undefined {
  const origin = originOf(image);
  if (origin !== "build") return origin === "shell" ? "it has changes from shell-image" : "it was imported";
  const missing = "its definition or its base is not on this head";
  try {
    const recipe = resolveRecipe({ name: image.name }, { ...options, onNote: undefined });
    const from = baseReferenceOf(recipe);
    if (from === referenceOf(image)) return missing;
    // An unknown base in a definition is an error that the administrator can correct.
    if (from !== undefined && recipe.derived?.directory === undefined)
      findBase(image.name, from, options, []);
    const startsFromNothing = recipe.derived === undefined && !isDerivedDefinition(recipe.bootstrap ?? "");
    return startsFromNothing && image.source !== undefined ? missing : undefined;
  } catch (error) {
    if (!(error instanceof AppError) || error.code !== "not-found") throw error;
    return missing;
  }
}

function upgradeStep(original: ImageVersion, reason: string, tag: string | undefined): UpdateStep {
  if (packageManagerOf(original.root) !== "none") return { name: original.name, tag, original, reason };
  throw new AppError(
    "conflict",
    `cannot update ${referenceOf(original)}: ${reason}, and it has neither apt-get nor dnf`,
    {
      hint: `import or build ${original.name} again, and repeat any changes that were made to it`,
    },
  );
}

/** Describes a step, such as `rebuild debian-13`. */
export function stepText(step: UpdateStep): string {
  return "recipe" in step
    ? `rebuild ${step.name}`
    : `upgrade the packages in a copy of ${referenceOf(step.original)}, because ${step.reason}`;
}
