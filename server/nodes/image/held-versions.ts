import { currentTag } from "../../state/model/image-reference.ts";
import { type ImageCatalog, type ImageVersion, referenceOf } from "../../state/model/image.ts";
import { accountsOf, kinds } from "./account-ids.ts";
import { Tree } from "./foreign-tree.ts";
import { readHistory } from "./tags.ts";
import { manifestOf } from "./versions.ts";

// A version gets no tag by itself if its accounts would own other data than before, and nobody has asked for that.

/** `text` names the account and the change. */
type OwnerChange = { text: string; isExplicit: boolean };

/** Returns the accounts that have another ID than in a former version, or the ID of an account that has been removed. */
export function ownerChanges(former: ImageVersion, image: ImageVersion): OwnerChange[] {
  const [before, after] = [accountsOf(new Tree(former.root)), accountsOf(new Tree(image.root))];
  const [reserved, explicit] = [manifestOf(former)?.reservedIds, manifestOf(image)?.explicitIds];
  return kinds.flatMap((kind) => {
    const known = new Map([...Object.entries(reserved?.[kind] ?? {}), ...before[kind]]);
    return [...after[kind]].flatMap(([name, id]) => {
      const from = known.get(name);
      const [removed] = known.entries().find(([other, its]) => its === id && !after[kind].has(other)) ?? [];
      if (from === id || (from ?? removed) === undefined) return [];
      const change = from === undefined ? `${id} of the removed ${removed}` : `${from} -> ${id}`;
      return { text: `${name} (${kind} ${change})`, isExplicit: explicit?.[kind][name] === id };
    });
  });
}

/** Returns why a version must not replace the former ones, or undefined if its IDs suit one of them. */
export function idRefusal(formers: readonly ImageVersion[], image: ImageVersion): string | undefined {
  const changes = formers.map((former) =>
    ownerChanges(former, image).filter(({ isExplicit }) => !isExplicit),
  );
  const [first] = changes;
  if (first === undefined || changes.some((some) => some.length === 0)) return undefined;
  return `accounts of ${referenceOf(image)} have other IDs, and would own other data: ${first.map(({ text }) => text).join(", ")}`;
}

export const idRemedy = "give the accounts their former IDs with --uid and --gid, and build again";

/** Returns the command that moves a tag. Only `current` needs `force`, because a promotion to another tag is not reviewed. */
export function promotion(image: ImageVersion, tag = currentTag, { force = false } = {}): string {
  const command = `provision promote-image ${referenceOf(image)}`;
  if (tag !== currentTag) return `${command} --tag ${tag}`;
  return force ? `${command} --force` : command;
}

/** Returns the newest versions that their IDs keep from a tag. One counts until it is removed, or until a tag of its image is set. */
export function heldVersions(
  store: string,
  catalog: Pick<ImageCatalog, "list">,
): { image: ImageVersion; text: string }[] {
  const images = Map.groupBy(catalog.list(), ({ name, architecture }) => `${name} ${architecture}`);
  return [...images.values()].flatMap((versions) => {
    const [image] = versions;
    if (image === undefined || image.tags.length > 0) return [];
    const isSettled = readHistory(store, image.name).some(
      ({ atMs, version }) => atMs >= image.builtAtMs && versions.some((each) => each.version === version),
    );
    const tagged = versions.filter(({ tags }) => tags.length > 0);
    const text = isSettled ? undefined : idRefusal(tagged, image);
    return text === undefined ? [] : { image, text };
  });
}
