import type { ValidationError } from "../../../base/lib/errors.ts";
import { exceedsLimit, limits } from "../../../base/lib/limits.ts";
import type { Directory } from "../../model/directory.ts";
import { groupLevels } from "../../model/lineage.ts";
import type { Group } from "../../model/node.ts";

/** The groups and nodes of an inventory. A node has all the fields of a group. */
type Contents = { groups: readonly Group[]; nodes: readonly Group[] };

/**
 * Checks an inventory against the limits on its size. Call it before anything that walks the inventory. If `stored` is already
 * past a limit, only further growth is an error.
 */
export function sizeErrors(proposed: Contents, stored?: Directory): ValidationError[] {
  const { groups } = proposed;
  if (groups.length > limits.groups && groups.length > (stored?.groups().length ?? 0)) {
    const added = groups.findLast(({ name }) => stored?.group(name) === undefined);
    const message = `the inventory ${exceedsLimit(limits.groups, "groups")}`;
    return [{ path: ["group", added?.name ?? "", "name"], message }];
  }
  const { name, level } = deepestGroup(groups);
  if (level > limits.nesting && level > deepestGroup(stored?.groups() ?? []).level) {
    const message = `inheritance ${exceedsLimit(limits.nesting, "levels")}`;
    return [{ path: ["group", name, "groups"], message }];
  }
  if (measure(proposed, limits.inventoryBytes).crossedAt === undefined) return [];
  const before = measure({ groups: stored?.groups() ?? [], nodes: stored?.nodes() ?? [] }, Infinity);
  const { crossedAt } = measure(proposed, Math.max(limits.inventoryBytes, before.bytes));
  if (crossedAt === undefined) return [];
  const message = `the size of the inventory ${exceedsLimit(limits.inventoryBytes, "bytes")}; set large values on a group, not on each node`;
  return [{ path: [...crossedAt, "size"], message }];
}

function deepestGroup(groups: readonly Group[]): { name: string; level: number } {
  let deepest = { name: "", level: 0 };
  for (const [name, level] of groupLevels(groups).levels)
    if (level > deepest.level) deepest = { name, level };
  return deepest;
}

/** Adds up the stored size of the values. It stops at the group or node that takes the sum past `most`. */
function measure(
  { groups, nodes }: Contents,
  most: number,
): { bytes: number; crossedAt?: readonly string[] } {
  let bytes = 0;
  for (const [kind, owners] of [
    ["group", groups],
    ["node", nodes],
  ] as const) {
    for (const { name, settings, groups: parents = [], kernelArguments, options = [] } of owners) {
      bytes += settingsBytes(settings);
      for (const parent of parents) bytes += parent.length + name.length + rowBytes;
      for (const argument of kernelArguments) bytes += argument.length;
      for (const { value } of options) bytes += 2 * value.length;
      if (bytes > most) return { bytes, crossedAt: [kind, name] };
    }
  }
  return { bytes };
}

/** Each membership is a row with its indexes. */
const rowBytes = 64;

const measured = new WeakMap<object, number>();

function settingsBytes(settings: object | undefined): number {
  if (settings === undefined) return 0;
  let bytes = measured.get(settings);
  if (bytes === undefined) measured.set(settings, (bytes = JSON.stringify(settings).length));
  return bytes;
}
