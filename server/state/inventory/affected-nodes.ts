import type { Directory } from "../model/directory.ts";
import { allGroup, lineagesOf } from "../model/lineage.ts";
import type { ClusterNode } from "../model/node.ts";
import { asNode, type Change } from "./change.ts";
import { LiveDirectory } from "./live-directory.ts";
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
 * so it is much cheaper than `proposedDirectory`.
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

/** Returns the nodes, groups and site files as they would be after a change. */
export function proposedDirectory(stored: Directory, change: Change): Directory {
  const { removed, savedGroups, removedGroups, siteFiles } = change;
  const nodes = changedNodes(change);
  if ([nodes, removed, savedGroups, removedGroups, siteFiles].every(({ length }) => length === 0))
    return stored;
  const ids = new Set([...nodes, ...removed].map(({ id }) => id));
  const proposed = new LiveDirectory();
  proposed.applySiteFiles(updatedSiteFiles(stored.siteFiles(), siteFiles));
  proposed.applyGroups([...stored.groups(), ...savedGroups.map(({ after }) => after)]);
  for (const { name } of removedGroups) proposed.applyGroups([], name);
  proposed.apply([...stored.nodes().filter(({ id }) => !ids.has(id)), ...nodes]);
  return proposed;
}

/** Returns the nodes of `proposed` that are new, are updated, or inherit a changed group or template. */
export function touchedNodes(change: Change, stored: Directory, proposed: Directory): readonly ClusterNode[] {
  // The members of any other removed group are updated, or inherit from an updated group.
  if (change.removedGroups.some(({ name }) => name === allGroup)) return proposed.nodes();
  const saved = [...change.added, ...change.updated.map(({ after }) => after)];
  return [
    ...saved.flatMap(({ name }) => proposed.byName(name) ?? []),
    ...inheritingNodes(change, stored, proposed).flatMap(({ id }) => proposed.byId(id) ?? []),
  ];
}
