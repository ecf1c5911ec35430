import type { Directory } from "../model/directory.ts";
import { ownIdentifiersOf } from "../model/machine-identifiers.ts";
import { namesText } from "../model/names-text.ts";
import type { ClusterNode } from "../model/node.ts";
import type { Hazard } from "../model/responses/changes.ts";
import { isOwnBmcAddress, writtenBmcAddress } from "../model/settings/bmc.ts";
import type { BmcAccounts } from "../store/bmc-accounts.ts";
import { changedNodes, inheritingNodes, withGroupsAndSiteFiles } from "./affected-nodes.ts";
import type { Change, InventoryView } from "./change.ts";
import { passingMachines, returningMachine } from "./former-bmcs.ts";

// A BMC keeps its address when a node gets another name, address or group. A power command could then reach another machine.

/** A machine's nodes before and after a change, and the addresses at which the head would contact its BMC. */
type Move = {
  before: ClusterNode | undefined;
  after: ClusterNode;
  from: string | undefined;
  to: string | undefined;
};

/** Returns the hazards of a change that would look for a machine's BMC at another address, without stating that address. */
export function movedBmcs(change: Change, view: InventoryView): Hazard[] {
  const { directory, bmcAccounts } = view;
  if (bmcAccounts === undefined) return [];
  const proposed = withGroupsAndSiteFiles(directory, change);
  const moves = movesOf(change, view, bmcAccounts);
  const unstated = moves.filter((move) => move.to !== undefined && !isStated(move, directory, proposed));
  const moved = unstated.filter(({ from }) => from !== undefined);
  // A node without a known BMC can get the address of a machine that is no longer managed.
  const left = leftBehind(change, moves, view, bmcAccounts);
  const heirs = unstated.filter(({ after, from, to }) => {
    const owner = left.get(to);
    if (from !== undefined || owner === undefined || owner.machineId === after.machineId) return false;
    const isReplacement = owner.name === after.name && !owner.isUp;
    return !isReplacement && isOwnBmcAddress(writtenBmcAddress(after, proposed));
  });
  const hazard = (some: readonly Move[], text: (first: Move) => string): Hazard[] =>
    some.slice(0, 1).map((first) => ({
      requires: "bmcMoved",
      message: `${namesText(some.map(({ after }) => after.name))}: ${text(first)}${some.length > 1 ? ", ...)" : ")"}`,
    }));
  return [
    ...hazard(moved, ({ from, to }) => `the machine's bmc.address would change (${from} -> ${to}`),
    ...hazard(
      heirs,
      ({ to }) => `bmc.address would be that of another machine (${to} of the former ${left.get(to)?.name}`,
    ),
  ];
}

/** Records the address of each BMC that a change leaves without a setting, and forgets those that it replaces. */
export async function rememberBmcs(change: Change, view: InventoryView): Promise<void> {
  const { directory, bmcAccounts, hasBeenUp } = view;
  if (bmcAccounts === undefined) return;
  const moves = movesOf(change, view, bmcAccounts);
  const removed = change.removed.filter((node) => hasBeenUp?.(node));
  const addresses = removed.map((node) => [node, bmcAccounts.addressOf(node, directory)] as const);
  await bmcAccounts.rememberMachines(
    passingMachines(change, withGroupsAndSiteFiles(directory, change), view, bmcAccounts),
  );
  await bmcAccounts.setAddresses([
    ...addresses.filter(([, address]) => address !== undefined),
    ...moves.map(({ after, from, to }) => [after, to === undefined ? from : undefined] as const),
  ]);
}

/** Returns the machines whose BMC address changes. `from` is undefined if the machine has never been up, or has had no address. */
function movesOf(change: Change, view: InventoryView, accounts: BmcAccounts): Move[] {
  const { directory, hasBeenUp, removedMachines } = view;
  const proposed = withGroupsAndSiteFiles(directory, change);
  const nodes = [...changedNodes(change), ...inheritingNodes(change, directory, proposed)];
  const moves = nodes.map((after): Move[] => {
    const before = formerNode(after, directory);
    const [had, to] = [before && accounts.addressOf(before, directory), accounts.addressOf(after, proposed)];
    const isOfOtherNode = before !== undefined && before.id !== after.id;
    const returning = isOfOtherNode ? undefined : returningMachine(after, proposed, view, accounts);
    if (returning !== undefined)
      return returning.address === to ? [] : [{ before, after, from: returning.address, to }];
    if (had === to) return [];
    // A machine that has come from another node need not have booted as this one.
    const isKnown =
      before === undefined
        ? removedMachines?.of(after.machineId)
        : hasBeenUp?.(before) || accounts.formerMachine(ownIdentifiersOf(before));
    const from = isKnown ? (had ?? accounts.lastAddressOf((before ?? after).machineId)) : undefined;
    return from !== undefined && from === to ? [] : [{ before, after, from, to }];
  });
  return moves.flat();
}

/** Returns the stored node that has a node's machine. That is another node if the two exchange their MAC addresses or serial numbers. */
function formerNode({ id, macs, serial }: ClusterNode, stored: Directory): ClusterNode | undefined {
  const owners = [serial && stored.bySerial(serial), ...macs.map((mac) => stored.byMac(mac))];
  const own = stored.byId(id);
  const other = owners.find((owner) => owner !== undefined && owner !== own);
  // A single NIC may move between two machines.
  const keepsNic = macs.some((mac) => own?.macs.includes(mac));
  return other === undefined || (keepsNic && other !== owners[0]) ? own : other;
}

/** Returns true if the change writes the `bmc.address` that a machine gets. Another group or name, or an unset value, only selects one. */
function isStated({ before, after }: Move, stored: Directory, proposed: Directory): boolean {
  const written = writtenBmcAddress(after, proposed);
  // In an exchange, the setting stays with the name while the machine changes.
  const formers = [before, stored.byName(after.name)].filter((node) => node !== undefined);
  if (formers.some((node) => writtenBmcAddress(node, stored) === written)) return false;
  const own = after.settings?.bmc?.address;
  if (before === undefined) return own !== undefined && !own.includes("{");
  if (own !== undefined) return own !== before.settings?.bmc?.address;
  return proposed
    .lineage(after.groups)
    .some(
      ({ group: { name, settings } }) =>
        settings?.bmc?.address === written && stored.group(name)?.settings?.bmc?.address !== written,
    );
}

type Owner = { machineId?: string; name: string; isUp: boolean };

/** Returns the machines that have been up and have no `bmc.address` after a change, by the address that they had last. */
function leftBehind(
  { removed }: Change,
  moves: readonly Move[],
  { directory, hasBeenUp, removedMachines }: InventoryView,
  accounts: BmcAccounts,
): Map<string | undefined, Owner> {
  const owners = new Map<string | undefined, Owner>();
  if (moves.length === 0) return owners;
  const moving = new Set(moves.map(({ after }) => after.machineId));
  const nodes = new Map(directory.nodes().map((node) => [node.machineId, node]));
  for (const { address, name, isUnmanaged } of accounts.formerMachines())
    if (isUnmanaged) owners.set(address, { name, isUp: false });
  for (const [machineId, address] of accounts.lastAddresses()) {
    const [node, machine] = [nodes.get(machineId), removedMachines?.of(machineId)];
    const name = (node ?? machine)?.name;
    if (name === undefined || moving.has(machineId) || (node && accounts.addressOf(node, directory)))
      continue;
    // A removed machine may have gone to another node since, and its BMC to another address.
    const later =
      node === undefined && machine ? accounts.formerMachine(ownIdentifiersOf(machine)) : undefined;
    if (later !== undefined && later.address !== address) continue;
    owners.set(address, { machineId, name, isUp: machine?.wasUp ?? true });
  }
  for (const node of removed.filter((each) => hasBeenUp?.(each)))
    owners.set(accounts.addressOf(node, directory), { ...node, isUp: false });
  for (const { before, from, to } of moves)
    if (before !== undefined && to === undefined) owners.set(from, { ...before, isUp: true });
  return owners;
}
