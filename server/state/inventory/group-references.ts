import type { Directory } from "../model/directory.ts";
import type { Group } from "../model/node.ts";
import { type Change, noChange } from "./change.ts";

/** Returns the change that removes groups from the inventory and from every list of groups, or gives one group `newName` everywhere. */
export function replaceGroups(
  removedGroups: readonly Group[],
  newName: string | undefined,
  directory: Directory,
): Change {
  const oldNames = new Set(removedGroups.map(({ name }) => name));
  const isMember = ({ groups = [] }: Group): boolean => groups.some((name) => oldNames.has(name));
  const replaced = (names: readonly string[] = []): string[] =>
    names.flatMap((name) => (oldNames.has(name) ? (newName ?? []) : name));
  const members = directory.nodes().filter(isMember);
  const updated = members.map((before) => ({
    before,
    after: { ...before, groups: replaced(before.groups) },
  }));
  const children = directory
    .groups()
    .filter((child) => isMember(child) && !oldNames.has(child.name))
    .map((before) => {
      const after: Group = { ...before, groups: replaced(before.groups) };
      if (after.groups?.length === 0) delete after.groups;
      return { before, after };
    });
  const removal = { ...noChange, updated, savedGroups: children, removedGroups };
  const [group] = removedGroups;
  if (newName === undefined || group === undefined) return removal;
  // A group's name has no character that is special in a pattern.
  const mention = new RegExp(`@${group.name}(?=$|[\\s,!&^])`, "g");
  const savedServices = directory.services().flatMap((before) => {
    const nodes = before.nodes.replaceAll(mention, `@${newName}`);
    return nodes === before.nodes ? [] : { before, after: { ...before, nodes } };
  });
  const savedGroups = [{ before: undefined, after: { ...group, name: newName } }, ...children];
  return { ...removal, savedGroups, savedServices, renamesGroup: true };
}
