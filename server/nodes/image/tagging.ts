import { AppError } from "../../base/lib/errors.ts";
import type { ImageVersion } from "../../state/model/image.ts";
import { checkStoredKernel } from "./adapt/tree-check.ts";
import { originOf } from "./ancestry.ts";
import { heldVersions, promotion } from "./held-versions.ts";
import { offerToActiveHead } from "./offer.ts";
import type { BuildProgress } from "./progress.ts";
import { type Objection, review } from "./review.ts";
import { forgetRestoredRecipe } from "./saved-recipes.ts";
import { waitForStandby } from "./standby.ts";
import { confirmTag, moveTag } from "./tags.ts";
import { createImageCatalog, storedVersion } from "./versions.ts";

// Moves tags to the results of a build, an import or a shell.

type Options = {
  store: string;
  onProgress: (progress: BuildProgress) => void;
  onNote?: ((note: string) => void) | undefined;
  signal: AbortSignal;
};

/**
 * A version without a tag is only the base of another. `cached` is true if the version was there before, and `isImported` if the
 * administrator has supplied it as a file.
 */
type Tagging = { version: ImageVersion; tag: string | undefined; cached?: boolean; isImported?: boolean };

/** Like `tagVersions`, for one version. */
export async function tagVersion(
  result: Omit<Tagging, "tag">,
  options: Options & Pick<Tagging, "tag">,
): Promise<ImageVersion> {
  await tagVersions([{ ...result, tag: options.tag }], options);
  return storedVersion(options.store, result.version);
}

/**
 * Tags versions as soon as the other head has them too, if there is one, and names what they change for the nodes.
 * @throws AppError before any tag moves, if one of them cannot boot, has IDs that have changed by accident, or would become
 * current without drivers or edits of shell-image that nodes have now
 */
export async function tagVersions(taggings: readonly Tagging[], options: Options): Promise<void> {
  const { store } = options;
  const wanted = taggings.filter(({ version, tag }) => tag === undefined || !version.tags.includes(tag));
  const objections = wanted.map((each) => objectionsTo(each, options));
  const held = objections.flat();
  for (const { version: image, tag, cached = false } of wanted) {
    const given = held.length === 0 ? tag : undefined;
    if ((await offerToActiveHead(image, { ...options, tag: given })) || given === undefined) continue;
    await waitForStandby(image, { ...options, tag: given });
    const move = { atMs: Date.now(), tag: given, version: image.version };
    moveTag(store, image.name, { ...move, ...(cached && { reused: true }) });
  }
  const [first] = held;
  if (first === undefined) {
    for (const { version, tag, isImported } of taggings)
      if (tag !== undefined && isImported !== true && originOf(version) === "build")
        forgetRestoredRecipe(store, version, tag);
    return settleHeldVersions(taggings, store);
  }
  const promotions = wanted.flatMap(({ version, tag }, index) =>
    tag === undefined ? [] : promotion(version, tag, { force: objections[index]?.length !== 0 }),
  );
  throw new AppError(
    "conflict",
    `${held.map(({ text }) => text).join("; ")}; it is stored, but no tag has moved`,
    {
      hint: `${first.remedy}: ${promotions.join("; ")}`,
    },
  );
}

/** A build that returns to the tagged version moves no tag, but it still ends the problem of a version that was held back. */
function settleHeldVersions(taggings: readonly Tagging[], store: string): void {
  for (const { image } of heldVersions(store, createImageCatalog(store)))
    for (const { version, tag } of taggings)
      if (tag !== undefined && version.name === image.name && version.architecture === image.architecture)
        confirmTag(store, version, tag);
}

/** Checks a version, and reports what it changes. Returns why it must not get its tag. */
function objectionsTo({ version, tag, isImported }: Tagging, { store, onNote }: Options): Objection[] {
  if (tag === undefined) return [];
  checkStoredKernel(version);
  const { objections, notes } = review(version, tag, {
    store,
    catalog: createImageCatalog(store),
    isImported,
  });
  if (objections.length === 0) for (const note of notes) onNote?.(note);
  return objections;
}
