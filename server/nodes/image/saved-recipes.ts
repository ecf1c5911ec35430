// Only a version's manifest records --from and --package. A backup holds these recipes, and a restore leaves them for the next build.
import { mkdirSync, rmSync } from "node:fs";
import path from "node:path";
import { isDeepStrictEqual } from "node:util";
import { z } from "zod";
import { parseJson } from "../../../common/parse-json.ts";
import { listOrEmpty, readJson, replaceFile } from "../../base/os/files.ts";
import { hostArchitecture, type ImageArchitecture } from "../../state/model/image-architecture.ts";
import { currentTag, isImageName, isTagName } from "../../state/model/image-reference.ts";
import { type ImageCatalog, type ImageVersion, newestFirst } from "../../state/model/image.ts";
import type { StoredFile } from "../../state/store/backups/contents.ts";
import type { Omission } from "../../state/store/head-files.ts";
import { addedFileCopy } from "./edit/added-files.ts";
import { packageNameOf } from "./edit/package-names.ts";
import { type Manifest, manifestSchema } from "./manifest.ts";
import { foreignFilesForImage } from "./store-areas.ts";
import { readHistory } from "./tags.ts";
import { createImageCatalog, manifestOf } from "./versions.ts";

/** The recipe of each tag and architecture of one image, the newest version first. */
const recipesSchema = z.object({
  recipes: z.array(
    manifestSchema
      .pick({ version: true, architecture: true })
      .extend({ tag: z.string().refine(isTagName), additions: manifestSchema.shape.additions.unwrap() }),
  ),
});

type SavedRecipe = z.output<typeof recipesSchema>["recipes"][number];

/** The recipes of a backup that the image store lacks. `commands` build the image again. */
export type MissingRecipes = { file: string; recipes: SavedRecipe[]; commands: string[] };

function fileOf(store: string, name: string): string {
  return path.join(store, name, "restored-recipes.json");
}

function restoredRecipes(store: string, name: string): SavedRecipe[] {
  return isImageName(name)
    ? (recipesSchema.safeParse(readJson(fileOf(store, name))).data?.recipes ?? [])
    : [];
}

/** Leaves out a tag whose next build would have the additions of the current version. */
function taggedRecipes(name: string, catalog: ImageCatalog): SavedRecipe[] {
  return catalog.list().flatMap((image) => {
    const { tags, version, architecture } = image;
    const additions = image.name === name && tags.length > 0 ? manifestOf(image)?.additions : undefined;
    if (additions === undefined) return [];
    if (image.current) return { tag: currentTag, version, architecture, additions };
    const current = catalog.find(name, architecture);
    const followsCurrent =
      current !== undefined &&
      (newestFirst(current, image) < 0 || isDeepStrictEqual(manifestOf(current)?.additions, additions));
    return followsCurrent ? [] : tags.map((tag) => ({ tag, version, architecture, additions }));
  });
}

function encoded(recipes: readonly SavedRecipe[]): string {
  return `${JSON.stringify({ recipes })}\n`;
}

/** Returns a file for each image with a recipe, and the package files that these name, which can be too large for a backup. */
export function recipesForBackup(
  store: string,
  catalog: ImageCatalog,
): { files: StoredFile[]; omitted: Omission[] } {
  const [files, omitted]: [StoredFile[], Omission[]] = [[], []];
  for (const name of listOrEmpty(store).filter(isImageName)) {
    // An image that has not been built since a restore keeps its place in later backups.
    const recipes = [...taggedRecipes(name, catalog), ...restoredRecipes(store, name)];
    if (recipes.length === 0) continue;
    files.push({ place: "recipe", name, mode: 0o644, content: Buffer.from(encoded(recipes)) });
    for (const entry of new Set(recipes.flatMap(({ additions }) => additions.packages))) {
      const copy = addedFileCopy(entry);
      const reason = `the file of the package ${packageNameOf(entry)}`;
      if (copy !== undefined) omitted.push({ path: path.join(store, name, copy), reason });
    }
  }
  return { files, omitted };
}

/** Returns the recipes of the images that the store has lost. A store that has seen a backup's version knows of later changes too. */
export function missingRecipes(files: readonly StoredFile[], store: string): MissingRecipes[] {
  const catalog = createImageCatalog(store);
  return files.flatMap(({ place, name, content = new Uint8Array() }) => {
    if (place !== "recipe" || !isImageName(name)) return [];
    const { recipes = [] } = recipesSchema.safeParse(parseJson(Buffer.from(content).toString())).data ?? {};
    const seen = new Set(readHistory(store, name).map(({ version }) => version));
    const isKnown =
      taggedRecipes(name, catalog).length > 0 || recipes.some(({ version }) => seen.has(version));
    if (recipes.length === 0 || isKnown || foreignFilesForImage(path.join(store, name)).length > 0) return [];
    const commands = recipes.map(({ tag, architecture }) =>
      [
        `provision build-image ${name}`,
        ...(tag === currentTag ? [] : [`--tag ${tag}`]),
        ...(architecture === hostArchitecture ? [] : [`--architecture ${architecture}`]),
      ].join(" "),
    );
    return { file: fileOf(store, name), recipes, commands: [...new Set(commands)].toSorted() };
  });
}

export function restoreRecipes({ file, recipes }: MissingRecipes): void {
  mkdirSync(path.dirname(file), { recursive: true, mode: 0o755 });
  replaceFile(file, encoded(recipes), { mode: 0o644 });
}

/** Returns the additions that a restore has left for a tag. An architecture without its own follows the other one. */
export function restoredAdditions(
  store: string,
  name: string,
  tag: string,
  architecture?: ImageArchitecture,
): Manifest["additions"] {
  const usable = restoredRecipes(store, name).filter((each) => each.tag === tag);
  return (usable.find((each) => each.architecture === architecture) ?? usable[0])?.additions;
}

/** Removes the restored recipe that a build has used. A current version with other additions is newer than the recipes of all tags. */
export function forgetRestoredRecipe(store: string, image: ImageVersion, tag: string): void {
  const { name, architecture } = image;
  const recipes = restoredRecipes(store, name);
  if (recipes.length === 0) return;
  const hasChanged =
    tag === currentTag &&
    !isDeepStrictEqual(
      manifestOf(image)?.additions?.packages ?? [],
      restoredAdditions(store, name, tag, architecture)?.packages ?? [],
    );
  const rest = recipes.filter(
    (each) => each.architecture !== architecture || (each.tag !== tag && !hasChanged),
  );
  if (rest.length === 0) rmSync(fileOf(store, name));
  else replaceFile(fileOf(store, name), encoded(rest), { mode: 0o644 });
}
