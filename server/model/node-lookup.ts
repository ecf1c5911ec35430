import { AppError } from "../lib/errors.ts";
import type { Directory } from "./directory.ts";
import { expandRange } from "./node-range.ts";
import type { ClusterNode } from "./node.ts";

/** Returns the nodes in a range, in the range's order. A group includes the nodes of its child groups. @throws AppError "invalid" or "not-found" */
export function nodesOfRange(range: string, directory: Directory): ClusterNode[] {
  const names = expandRange(range, {
    hasNode: (name) => directory.byName(name) !== undefined,
    group: (name) =>
      directory.group(name) === undefined
        ? undefined
        : directory
            .nodes()
            .filter((node) => directory.lineage(node.groups).some(({ group }) => group.name === name))
            .map((node) => node.name),
    all: () => directory.nodes().map((node) => node.name),
    groupNames: () => directory.groups().map((group) => group.name),
  });
  return names.flatMap((name) => directory.byName(name) ?? []);
}

/** Returns the node with this name. @throws AppError("not-found") */
export function nodeNamed(name: string, directory: Directory): ClusterNode {
  const node = directory.byName(name);
  if (node !== undefined) return node;
  throw new AppError("not-found", `there is no node ${name}`, { hint: "provision list-nodes" });
}
