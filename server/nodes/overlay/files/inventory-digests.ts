import { hash } from "node:crypto";
import type { ListedNode } from "./listed-node.ts";
import { siteNames } from "./site-names.ts";
import type { InventoryRead } from "./template-reads.ts";
import { listedNodes, type OverlayInput } from "./view.ts";

/** The inventory from which a template's view is made. */
export type ListedInventory = Pick<OverlayInput, "nodes" | "head" | "directory">;

/** The parts of the inventory that a rendering has read, each with its digest at that time. */
export type InventoryDigests = ReadonlyMap<InventoryRead, string>;

export function digestsOf(reads: Iterable<InventoryRead>, inventory: ListedInventory): InventoryDigests {
  const digests = new Map<InventoryRead, string>();
  for (const read of reads) digests.set(read, digestOfRead(read, inventory));
  return digests;
}

/** Returns true if a rendering would read the same values from this inventory. */
export function areUnchanged(digests: InventoryDigests, inventory: ListedInventory): boolean {
  for (const [read, digest] of digests) if (digestOfRead(read, inventory) !== digest) return false;
  return true;
}

function digestOfRead(read: InventoryRead, { nodes, head, directory }: ListedInventory): string {
  const nameAfter = (kind: string): string | undefined =>
    read.startsWith(`${kind} `) ? read.slice(kind.length + 1) : undefined;
  const [knownGroup, knownVariable] = [nameAfter("known group"), nameAfter("known variable")];
  if (knownGroup !== undefined) return String(siteNames(directory).groups.has(knownGroup));
  if (knownVariable !== undefined) return String(siteNames(directory).variables.has(knownVariable));
  const variable = nameAfter("variable");
  return columnDigest(listedNodes(nodes, head.name, directory), read, (node) => {
    if (variable !== undefined) return node.variables[variable];
    return read === "nodes" ? [node.toJSON(), node.groups, node.allGroups] : node.variables;
  });
}

const columnDigests = new WeakMap<readonly ListedNode[], Map<string, string>>();

/** Returns the digest of one value of all nodes. It is computed once for each list and column. */
export function columnDigest(
  nodes: readonly ListedNode[],
  column: string,
  valueOf: (node: ListedNode) => unknown,
): string {
  const digests = columnDigests.getOrInsertComputed(nodes, () => new Map());
  return digests.getOrInsertComputed(column, () => {
    // Each value has its own digest, because all nodes may inherit a large one, whose copies would not fit into a string.
    const known = new Map<unknown, string>();
    return digestOf(nodes.map((node) => known.getOrInsertComputed(valueOf(node), digestOf)));
  });
}

function digestOf(value: unknown): string {
  return hash("sha256", JSON.stringify([value]), "base64url");
}
