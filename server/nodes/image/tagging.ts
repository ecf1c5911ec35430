import { AppError } from "../../base/lib/errors.ts";
import { currentTag } from "../../state/model/image-reference.ts";
import { type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { checkStoredKernel } from "./adapt/tree-check.ts";
import { driverRemedy, lackingText, lostDrivers, strandedDrivers } from "./drivers.ts";
import { heldVersions, idRefusal, idRemedy, ownerChanges, promotion } from "./held-versions.ts";
import { offerToActiveHead } from "./offer.ts";
import type { BuildProgress } from "./progress.ts";
import { withdrawnVersions } from "./reuse.ts";
import { lostEditsText } from "./shell-edits.ts";
import { waitForStandby } from "./standby.ts";
import { confirmTag, moveTag } from "./tags.ts";
import { createImageCatalog, manifestOf, storedVersion } from "./versions.ts";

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

const editRemedy = "put those changes into the image's definition, and build again; to discard them";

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
  const held = wanted.flatMap((each) => review(each, options) ?? []);
  for (const { version: image, tag, cached = false } of wanted) {
    const given = held.length === 0 ? tag : undefined;
    if ((await offerToActiveHead(image, { ...options, tag: given })) || given === undefined) continue;
    await waitForStandby(image, { ...options, tag: given });
    const move = { atMs: Date.now(), tag: given, version: image.version };
    moveTag(store, image.name, { ...move, ...(cached && { reused: true }) });
  }
  const [first] = held;
  if (first === undefined) return settleHeldVersions(taggings, store);
  const promotions = wanted.flatMap(({ version, tag }) => (tag === undefined ? [] : promotion(version, tag)));
  throw new AppError("conflict", `${first.text}; it is stored, but no tag has moved`, {
    hint: `${first.remedy}: ${promotions.join("; ")}`,
  });
}

/** A build that returns to the tagged version moves no tag, but it still ends the problem of a version that was held back. */
function settleHeldVersions(taggings: readonly Tagging[], store: string): void {
  for (const { image } of heldVersions(store, createImageCatalog(store)))
    for (const { version, tag } of taggings)
      if (tag !== undefined && version.name === image.name && version.architecture === image.architecture)
        confirmTag(store, version, tag);
}

/** Checks a version, and reports what it changes. Returns why it must not get its tag; `remedy` introduces the promotion. */
function review(
  { version: image, tag, isImported = false }: Tagging,
  { store, onNote }: Options,
): { text: string; remedy: string } | undefined {
  if (tag === undefined) return undefined;
  checkStoredKernel(image);
  const catalog = createImageCatalog(store);
  const find = (each: string): ImageVersion | undefined =>
    catalog.find(`${image.name}:${each}`, image.architecture);
  const formers = [find(currentTag), find(tag)].filter((each) => each !== undefined);
  const [former] = formers;
  // A driver that is gone while the kernel stays has been removed on purpose.
  const lost = formers
    .filter(({ kernelVersion }) => kernelVersion !== image.kernelVersion)
    .flatMap((each) => lostDrivers(each, image));
  const lacking = [...new Set([...lost, ...strandedDrivers(image)])];
  const [text, remedy] = [lackingText(image, lacking), driverRemedy(image)];
  if (tag === currentTag && lost.length > 0) return { text, remedy: `${remedy}; if no node needs them` };
  const refusal = idRefusal(formers, image);
  if (refusal !== undefined) return { text: refusal, remedy: `${idRemedy}; to accept the new IDs` };
  const replaced = isImported ? [] : formers.slice(0, tag === currentTag ? 1 : 2);
  for (const edits of replaced.flatMap((each) => lostEditsText(each, image, catalog) ?? [])) {
    if (tag === currentTag) return { text: edits, remedy: editRemedy };
    onNote?.(edits);
  }
  if (lacking.length > 0) onNote?.(`${text}; ${remedy}`);
  const changes = former === undefined ? [] : ownerChanges(former, image).map((change) => change.text);
  if (changes.length > 0)
    onNote?.(`these accounts have other IDs now, so change the owner of their data: ${changes.join(", ")}`);
  const contentOf = (each: ImageVersion): string => manifestOf(each)?.contentDigest ?? each.version;
  const same = withdrawnVersions(store, image.name).find((each) => contentOf(each) === contentOf(image));
  if (same !== undefined && formers.every((each) => contentOf(each) !== contentOf(image)))
    onNote?.(`${referenceOf(image)} has the same files as ${referenceOf(same)}, which was withdrawn`);
  return undefined;
}
