import type { LoaderKind } from "./arch.ts";
import type { Lineage } from "./lineage.ts";
import type { ClusterNode } from "./node.ts";

/** An effective value and the level that sets it: `node`, `group compute`, `group compute > rack1` (a parent group) or `site`. */
export type Inherited<T> = { value: T; from: string };

/** The settings that `inherited` resolves. Each is taken whole from the node, a group or the site, and is never merged. */
type Inheritable = { image: string; loader: LoaderKind };

/**
 * Returns the node's own value, else that of the nearest group that sets one, else the site's value. An unknown machine (`node` is
 * undefined) gets the site's value.
 */
export function inherited<Key extends keyof Inheritable>(
  key: Key,
  node: ClusterNode | undefined,
  directory: { lineage: (groups: readonly string[]) => Lineage },
  site: Readonly<Pick<Inheritable, Key>>,
): Inherited<Inheritable[Key]> {
  const setBy = (layer: Partial<Inheritable> | undefined): Inheritable[Key] | undefined => layer?.[key];
  const own = setBy(node);
  if (own !== undefined) return { value: own, from: "node" };
  for (const { group, from } of directory.lineage(node?.groups ?? [])) {
    const value = setBy(group);
    if (value !== undefined) return { value, from };
  }
  return { value: site[key], from: "site" };
}
