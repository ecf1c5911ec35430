import type { Directory } from "../model/directory.ts";
import { lineagesOf } from "../model/lineage.ts";
import type { ClusterNode } from "../model/node.ts";
import { asNode, type Change } from "./change.ts";
import { updatedSiteFiles, updatedTemplates } from "./site-file-change.ts";

/** Returns the added and the updated nodes as they would be stored. */
export function changedNodes({ added = [], updated = [] }: Partial<Change>): ClusterNode[] {
  return [...added.map(asNode), ...updated.map(({ after }) => after)];
}

/** Returns the other nodes that a change affects, because they inherit from a changed group or use a changed template. */
export function inheritingNodes(
  { updated = [], savedGroups = [], siteFiles = [] }: Partial<Change>,
  stored: Directory,
  proposed: Directory,
): ClusterNode[] {
  if (savedGroups.length + siteFiles.length === 0) return [];
  const updatedNodes = new Set(updated.map(({ before }) => before));
  const changedGroups = new Set(savedGroups.map(({ after }) => after.name));
  const changedTemplates = updatedTemplates(siteFiles, proposed);
  const inheritsChange = (node: ClusterNode): boolean =>
    proposed.lineage(node.groups).some(({ group }) => changedGroups.has(group.name)) ||
    changedTemplates(node).length > 0;
  return stored.nodes().filter((node) => !updatedNodes.has(node) && inheritsChange(node));
}

/**
 * Returns a directory in which settings are inherited from the changed groups and site files. It has the stored nodes,
 * so it is much cheaper than `Inventory.proposed`.
 */
export function withGroupsAndSiteFiles(
  stored: Directory,
  { savedGroups = [], siteFiles = [] }: Partial<Change>,
): Directory {
  if (savedGroups.length + siteFiles.length === 0) return stored;
  const saved = new Map(savedGroups.map(({ after }) => [after.name, after]));
  const lineage = lineagesOf((name) => saved.get(name) ?? stored.group(name));
  const files = updatedSiteFiles(stored.siteFiles(), siteFiles);
  return { ...stored, lineage, siteFiles: () => files };
}
