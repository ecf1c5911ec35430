import { lstatSync, type Stats } from "node:fs";
import { basename, dirname, join } from "node:path";
import { orUndefined, type ValidationError } from "../../base/lib/errors.ts";
import type { Directory } from "../../state/model/directory.ts";
import { cachedFind, type ImageCatalog } from "../../state/model/image.ts";
import { inherited } from "../../state/model/inherited.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { parentsOf } from "../../../common/parent-paths.ts";
import { resolveInside } from "../image/foreign-tree.ts";

/** `directory` is the stored inventory. */
type Deps = { directory: Directory; catalog: Pick<ImageCatalog, "find">; defaultImage: string };

/**
 * Returns an error for each entry of `files` that a boot could not install over the node's image. A conflict that a node has already
 * is left out, so that it blocks no other change.
 */
export function newImageConflicts(
  { directory, catalog, defaultImage }: Deps,
  nodes: readonly ClusterNode[],
  proposed: Directory,
): ValidationError[] {
  const find = cachedFind(catalog);
  const byImage = new Map<string, Map<string, string | undefined>>();
  const conflictsOf = (node: ClusterNode, inventory: Directory): { file: string; message: string }[] => {
    const { files = {}, boot } = effectiveSettings(node, inventory);
    const image = find(inherited("image", node, inventory, { image: defaultImage }).value);
    if (image === undefined || boot === "local") return [];
    const known = byImage.get(image.root) ?? new Map<string, string | undefined>();
    byImage.set(image.root, known);
    return Object.keys(files).flatMap((file) => {
      if (!known.has(file)) known.set(file, conflictIn(image, file));
      const message = known.get(file);
      return message === undefined ? [] : { file, message };
    });
  };
  const errors = nodes.map((node) => {
    const found = conflictsOf(node, proposed);
    const stored = directory.byId(node.id);
    const existing = found.length > 0 && stored ? conflictsOf(stored, directory) : [];
    return found
      .filter(({ file }) => !existing.some((each) => each.file === file))
      .map(({ file, message }) => ({ path: ["node", node.name, "settings", "files", file], message }));
  });
  return errors.flat();
}

/** The initrd copies the files with cp, which replaces no directory, not even an empty one. */
function conflictIn({ root, name }: { root: string; name: string }, path: string): string | undefined {
  const statsOf = (directory: string, entry = ""): Stats | undefined => {
    const place = resolveInside(root, directory);
    return place === undefined ? undefined : orUndefined(() => lstatSync(join(place, entry)));
  };
  if (statsOf(dirname(path), basename(path))?.isDirectory() === true)
    return `is a directory in the image ${name}; remove it from the image, or use a path inside it`;
  const file = parentsOf(path).find((parent) => statsOf(parent)?.isFile() === true);
  return file === undefined ? undefined : `is inside ${file}, which is a file in the image ${name}`;
}
