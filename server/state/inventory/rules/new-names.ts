import type { Directory } from "../../model/directory.ts";
import type { Change, NodeUpdate } from "../change.ts";

/** `groups` and `all` have the new name for each old one. */
export type NewNames = {
  nodes: readonly NodeUpdate[];
  groups: ReadonlyMap<string, string>;
  all: ReadonlyMap<string, string>;
};

/** Returns the nodes and groups that a change renames, or undefined if it renames none. */
export function newNamesOf(change: Change, stored: Directory, proposed: Directory): NewNames | undefined {
  const nodes = change.updated.filter(({ before, after }) => before.name !== after.name);
  const groups = renamedGroups(change, stored, proposed);
  if (nodes.length + groups.size === 0) return undefined;
  const ofNodes = nodes.map(({ before, after }) => [before.name, after.name] as const);
  return { nodes, groups, all: new Map([...groups, ...ofNodes]) };
}

/** A group has no identity besides its name. It counts as renamed if a new group takes over all of its members. */
function renamedGroups(
  { savedGroups, removedGroups, updated }: Change,
  stored: Directory,
  proposed: Directory,
): Map<string, string> {
  const renamed = new Map<string, string>();
  const candidates = new Set(savedGroups.flatMap(({ before, after }) => (before ? [] : after.name)));
  if (candidates.size === 0 || removedGroups.length === 0) return renamed;
  const lists = [
    ...updated.map(({ before, after }) => ({ before: before.groups, after: after.groups })),
    ...stored.groups().flatMap(({ name, groups: before = [] }) => {
      const group = proposed.group(name);
      return group === undefined ? [] : { before, after: group.groups ?? [] };
    }),
  ];
  for (const { name } of removedGroups) {
    const members = lists.filter(({ before }) => before.includes(name));
    const [first] = members;
    const heir = first?.after.find(
      (each) => candidates.has(each) && members.every(({ after }) => after.includes(each)),
    );
    if (heir === undefined) continue;
    renamed.set(name, heir);
    candidates.delete(heir);
  }
  return renamed;
}
