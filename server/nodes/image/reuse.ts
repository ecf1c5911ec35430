import { currentTag } from "../../state/model/image-reference.ts";
import { type ImageVersion, newestFirst } from "../../state/model/image.ts";
import { previousVersion } from "./recipe.ts";
import { readHistory } from "./tags.ts";
import { createImageCatalog, manifestOf, tagOfLink } from "./versions.ts";

// Decides which stored version can stand for a build. An update has the inputs of the build before it, so there can be several.

/** Returns the version with these inputs that a build for `tag` may use instead of building. */
export function versionWithDigest(
  name: string,
  digest: string,
  { store, tag = currentTag }: { store: string; tag: string | undefined },
): ImageVersion | undefined {
  const catalog = createImageCatalog(store);
  const matches = catalog.list().filter((image) => image.name === name && image.inputsDigest === digest);
  const [newest] = matches;
  if (newest === undefined) return undefined;
  const previous = previousVersion(name, { store, tag, architecture: newest.architecture });
  // The loop also visits the versions that it adds.
  const lineage = new Set(previous === undefined ? [] : [`${name}@${previous.version}`]);
  for (const reference of lineage) {
    const image = catalog.find(reference);
    if (image?.name === name && image.inputsDigest === digest) return image;
    const original = /^shell in (.+)$/.exec(image?.source ?? "")?.[1];
    for (const each of [original, image && manifestOf(image)?.base?.reference])
      lineage.add(each ?? reference);
  }
  const withdrawn = new Set(withdrawnVersions(store, name).map(({ version }) => version));
  const usable = matches.filter(({ version }) => !withdrawn.has(version));
  const moves = readHistory(store, name).filter((move) => tagOfLink(move.tag) === tag);
  return usable.find(({ version }) => moves.some((move) => move.version === version)) ?? usable[0];
}

/** Returns the versions that have lost their last tag, because an administrator has removed it or pointed it at an older version. */
export function withdrawnVersions(store: string, name: string): ImageVersion[] {
  const images = createImageCatalog(store)
    .list()
    .filter((image) => image.name === name);
  const byVersion = new Map(images.map((image) => [image.version, image]));
  const links = new Map<string, string | undefined>();
  const withdrawn = new Set<string | undefined>();
  for (const { tag, version, back, reused } of readHistory(store, name)) {
    const former = links.get(tag);
    links.set(tag, version);
    withdrawn.delete(version);
    const [left, reached] = [byVersion.get(former ?? ""), byVersion.get(version ?? "")];
    if (left === undefined || reused === true || links.values().some((each) => each === former)) continue;
    // A version that has been removed since was most likely an older one.
    if (back === true || reached === undefined || newestFirst(left, reached) < 0) withdrawn.add(former);
  }
  return images.filter(({ version, tags }) => tags.length === 0 && withdrawn.has(version));
}
