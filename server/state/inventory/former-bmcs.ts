import { ownIdentifiersOf } from "../model/machine-identifiers.ts";
import type { ClusterNode } from "../model/node.ts";
import { bmcOf } from "../model/settings/bmc.ts";
import type { Directory } from "../model/directory.ts";
import type { BmcAccounts, FormerMachine } from "../store/bmc-accounts.ts";
import { changedNodes } from "./affected-nodes.ts";
import type { Change, InventoryView } from "./change.ts";

// A machine can pass from one node to another in several changes, and belong to none in between. Its BMC keeps its address all the while.

/** Returns what the head remembers of the machine that a node gets, if no node has that machine now. */
export function returningMachine(
  after: ClusterNode,
  proposed: Directory,
  { directory, removedMachines }: InventoryView,
  accounts: BmcAccounts,
): FormerMachine | undefined {
  const own = directory.byId(after.id);
  // A single NIC may move between two machines. With `configure`, the node gives the BMC its new address.
  if ((own !== undefined && keepsNic(own, after)) || bmcOf(after, proposed).configure === true)
    return undefined;
  const had = own === undefined ? [] : ownIdentifiersOf(own);
  const gained = ownIdentifiersOf(after).filter((identifier) => !had.includes(identifier));
  if (gained.length === 0) return undefined;
  const former = accounts.formerMachine(gained);
  if (former !== undefined) return former;
  const machineId = removedMachines?.find(after) ?? "";
  const [removed, address] = [removedMachines?.of(machineId), accounts.lastAddressOf(machineId)];
  if (removed === undefined || address === undefined) return undefined;
  return { identifiers: ownIdentifiersOf(removed), name: removed.name, address };
}

/** Returns a record for each known machine that a change takes from a node or gives to one, together with that node. */
export function passingMachines(
  { added, updated, removed }: Change,
  proposed: Directory,
  view: InventoryView,
  accounts: BmcAccounts,
): (readonly [ClusterNode, FormerMachine])[] {
  const leaving = (before: ClusterNode, after?: ClusterNode) => {
    const kept = after === undefined ? [] : ownIdentifiersOf(after);
    const lost = ownIdentifiersOf(before).filter((identifier) => !kept.includes(identifier));
    if (lost.length === 0 || (after !== undefined && keepsNic(before, after))) return [];
    const former = accounts.formerMachine(lost);
    // The record of a removed machine has its address, unless an earlier record would take precedence.
    if (former === undefined && (after === undefined || !hasBooted(before, view))) return [];
    const address = accounts.addressOf(before, view.directory) ?? accounts.lastAddressOf(before.machineId);
    if (address === undefined) return [];
    const isUnmanaged = after !== undefined && accounts.addressOf(after, proposed) !== address;
    const identifiers = [...new Set([...lost, ...(former?.identifiers ?? [])])];
    return [
      [before, { identifiers, name: before.name, address, ...(isUnmanaged && { isUnmanaged }) }] as const,
    ];
  };
  // The administrator has confirmed the new address, which then also counts for the machine's other identifiers.
  const arriving = (after: ClusterNode) => {
    const machine = returningMachine(after, proposed, view, accounts);
    if (machine === undefined) return [];
    const address = accounts.addressOf(after, proposed) ?? machine.address;
    return [[after, { identifiers: machine.identifiers, name: after.name, address }] as const];
  };
  return [
    ...removed.flatMap((node) => leaving(node)),
    ...updated.flatMap(({ before, after }) => leaving(before, after)),
    ...changedNodes({ added, updated }).flatMap(arriving),
  ];
}

function keepsNic(before: ClusterNode, after: ClusterNode): boolean {
  return after.macs.some((mac) => before.macs.includes(mac));
}

/** A node that has been up may have got a mistyped or a spare MAC address since, which no machine with this BMC has. */
function hasBooted(node: ClusterNode, { hasBeenUp, bootMacOf }: InventoryView): boolean {
  const mac = bootMacOf?.(node);
  return (
    hasBeenUp?.(node) === true && (mac === undefined || node.macs.length === 0 || node.macs.includes(mac))
  );
}
