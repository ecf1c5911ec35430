// Compares a version with those that it replaces, before a build or a promotion gives it a tag.
import { AppError } from "../../base/lib/errors.ts";
import { currentTag, parseReference } from "../../state/model/image-reference.ts";
import { type ImageCatalog, type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { ancestryOf } from "./ancestry.ts";
import { driverRemedy, lackingText, lostDrivers, strandedDrivers } from "./drivers.ts";
import { idRefusal, idRemedy, ownerChanges } from "./held-versions.ts";
import { withdrawnVersions } from "./reuse.ts";
import { lostEditsText } from "./shell-edits.ts";
import { readHistory } from "./tags.ts";
import { manifestOf, tagOfLink } from "./versions.ts";

/** A reason why a version must not get its tag by itself. `remedy` introduces the command that accepts it. */
export type Objection = { text: string; remedy: string };

/** `notes` are the changes that keep no tag from moving. */
export type Review = { objections: Objection[]; notes: string[] };

/** `isImported` is true if the administrator has supplied the version as a file. */
type Context = { store: string; catalog: Pick<ImageCatalog, "find">; isImported?: boolean | undefined };

const editRemedy = "put those changes into the image's definition, and build again; to discard them";

export function review(image: ImageVersion, tag: string, { store, catalog, isImported }: Context): Review {
  const isCurrent = tag === currentTag;
  const formers = [...new Set([currentTag, tag])].flatMap(
    (each) => catalog.find(`${image.name}:${each}`, image.architecture) ?? [],
  );
  const [former] = formers;
  const { objections, notes }: Review = { objections: [], notes: [] };

  // No node boots an image before its first version, so what that lacks against its base is only named.
  const base = former === undefined ? ancestryOf(image, catalog).base : undefined;
  const compared = base === undefined ? formers : [catalog.find(base.reference) ?? []].flat();
  // A driver that is gone while the kernel stays has been removed on purpose.
  const lost = compared
    .filter(({ kernelVersion }) => kernelVersion !== image.kernelVersion)
    .flatMap((each) => lostDrivers(each, image));
  const lacking = [...new Set([...lost, ...strandedDrivers(image)])];
  const [text, remedy] = [lackingText(image, lacking), driverRemedy(image)];
  if (isCurrent && former !== undefined && lost.length > 0)
    objections.push({ text, remedy: `${remedy}; if no node needs them` });
  else if (lacking.length > 0) notes.push(`${text}; ${remedy}`);

  const refusal = idRefusal(formers, image);
  const changes = former === undefined ? [] : ownerChanges(former, image).map((change) => change.text);
  if (refusal !== undefined) objections.push({ text: refusal, remedy: `${idRemedy}; to accept the new IDs` });
  else if (changes.length > 0)
    notes.push(`these accounts have other IDs now, so change the owner of their data: ${changes.join(", ")}`);

  const replaced = isImported === true ? [] : formers;
  for (const edits of replaced.flatMap((each) => lostEditsText(each, image, catalog) ?? [])) {
    if (isCurrent) objections.push({ text: edits, remedy: editRemedy });
    else notes.push(edits);
  }

  const same = withdrawnVersions(store, image.name).find((each) => contentOf(each) === contentOf(image));
  if (same !== undefined && formers.every((each) => contentOf(each) !== contentOf(image)))
    notes.push(`${referenceOf(image)} has the same files as ${referenceOf(same)}, which was withdrawn`);
  return { objections, notes };
}

/**
 * Reviews the versions that a promotion makes current, and returns what the administrator accepts with them. A return to a version
 * that has been current, by its own name, is a rollback.
 * @throws AppError("conflict") if a build would hold one of them back, unless `force` is set
 */
export function reviewPromotion(
  reference: string,
  images: readonly ImageVersion[],
  context: Context & { force: boolean },
): string[] {
  const objections = images
    .filter(({ tags }) => !tags.includes(currentTag))
    .flatMap((image) => review(image, currentTag, context).objections);
  const [first] = objections;
  const texts = objections.map(({ text }) => text);
  if (first === undefined || context.force) return texts;
  const { name = "", version } = parseReference(reference) ?? {};
  const isRollback = readHistory(context.store, name).some(
    (move) => version !== undefined && move.version === version && tagOfLink(move.tag) === currentTag,
  );
  if (isRollback) return texts;
  const only = images.length === 1 ? images[0] : undefined;
  throw new AppError("conflict", `${texts.join("; ")}; no tag has moved`, {
    hint: `${first.remedy}: provision promote-image ${only === undefined ? reference : referenceOf(only)} --force`,
  });
}

function contentOf(image: ImageVersion): string {
  return manifestOf(image)?.contentDigest ?? image.version;
}
