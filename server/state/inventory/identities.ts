import type { Directory } from "../model/directory.ts";
import { type Identifiers, identifierKinds } from "../model/machine-identifiers.ts";
import type { ClusterNode } from "../model/node.ts";
import type { InventoryView } from "./change.ts";

// A node's machine ID, disks, drain and expected hardware belong to its machine. This file decides which machine an entry describes.

/** `before` is the stored node that the entry names. `isPinned` is true if the entry has a machine ID, which then decides alone. */
type Entry = { desired: Identifiers; before: ClusterNode | undefined; isPinned: boolean };

/**
 * Returns the stored node that each entry continues, or undefined for a new one. An entry continues the node that has its identifiers. If no
 * node has them, the hardware was replaced, and the entry continues the node that it names, unless that node's machine has another name now.
 */
export function continuedNodes(entries: readonly Entry[], stored: Directory): (ClusterNode | undefined)[] {
  const found = new Map<Entry, ClusterNode>();
  const taken = new Set<ClusterNode>();
  const assign = (find: (entry: Entry) => ClusterNode | undefined): void => {
    for (const entry of entries) {
      const node = found.has(entry) ? undefined : find(entry);
      if (node === undefined || taken.has(node)) continue;
      found.set(entry, node);
      taken.add(node);
    }
  };
  assign(({ before, isPinned }) => (isPinned ? before : undefined));
  for (const { of, find } of identifierKinds) {
    const ownersOf = ({ desired, isPinned }: Entry): ClusterNode[] =>
      isPinned ? [] : of(desired).flatMap((identifier) => find(stored, identifier) ?? []);
    // A machine that keeps its name comes first, because one of its NICs may have moved to another machine.
    assign((entry) => ownersOf(entry).find((node) => node === entry.before));
    assign((entry) => ownersOf(entry).find((node) => !taken.has(node)));
  }
  assign(({ before }) => before);
  return entries.map((entry) => found.get(entry));
}

/**
 * Returns a function that chooses the machine ID of a new node. A machine that was removed gets its former ID. Another one gets an ID that
 * derives from its identifiers, so that it gets the same one when it is added again after a restore. No ID of a stored node, of another
 * removed machine or in `reserved` is chosen.
 */
export function machineIdChooser(
  { directory, removedMachines, makeMachineId }: InventoryView,
  reserved: readonly string[] = [],
): (node: Identifiers) => string {
  const taken = new Set([...directory.nodes().map(({ machineId }) => machineId), ...reserved]);
  return (node) => {
    // Unlike a MAC address, a serial number stays when a NIC is replaced.
    const seed = node.serial ?? identifierKinds.flatMap(({ of }) => of(node))[0];
    let id = removedMachines?.find(node);
    for (let attempt = 0; id === undefined || taken.has(id); attempt += 1) {
      id = makeMachineId(seed && `${attempt} ${seed}`);
      if (removedMachines?.of(id) !== undefined) id = undefined;
    }
    taken.add(id);
    return id;
  };
}
