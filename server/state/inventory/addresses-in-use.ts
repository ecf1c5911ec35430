import type { Directory } from "../model/directory.ts";
import { namesText } from "../model/names-text.ts";
import type { ClusterNode } from "../model/node.ts";
import { bmcOf } from "../model/settings/bmc.ts";
import { asNode, type Change, type InventoryView } from "./change.ts";

/** Returns warnings if a change gives nodes addresses that other machines still use. */
export function addressesInUse(
  { added = [], updated = [], removed = [] }: Partial<Change>,
  { runningAt, isLost, leasedTo }: InventoryView,
): string[] {
  const gone = new Set(removed.map(({ id }) => id));
  const names = new Map(updated.map(({ after }) => [after.id, after.name]));
  const moved = updated.flatMap(({ before, after }) => (before.ip === after.ip ? [] : after));
  const nodes = [...added.map(asNode), ...moved];
  const leased = nodes.filter(({ ip, macs }) => {
    const [mac, user] = [leasedTo?.(ip), runningAt?.(ip)];
    return mac !== undefined && !macs.includes(mac) && (user === undefined || gone.has(user.id));
  });
  const warnings =
    leased.length === 0
      ? []
      : [
          `${namesText(leased.map(({ name }) => name))}: another machine still has a lease on the new address; if it runs, shut it down first (see provision list-leases)`,
        ];
  const found = nodes.map(({ id, name, ip }) => {
    const user = runningAt?.(ip);
    if (user === undefined || user.id === id || gone.has(user.id)) return [];
    return [{ name, user: names.get(user.id) ?? user.name, isUserLost: isLost?.(user) === true }];
  });
  for (const [isUserLost, pairs] of Map.groupBy(found.flat(), (pair) => pair.isUserLost)) {
    const [waiting, users] = [
      namesText(pairs.map(({ name }) => name)),
      namesText(pairs.map(({ user }) => user)),
    ];
    warnings.push(
      isUserLost
        ? `${waiting} can boot only if the lost nodes that had the new addresses no longer respond; switch these off if they still run: ${users}`
        : `${waiting} cannot boot while other nodes still run with the new addresses; reboot these first, all at once: ${users}`,
    );
  }
  return warnings;
}

/** Returns the nodes to which a change gives a new address. */
export function readdressed({
  added = [],
  updated = [],
}: Partial<Change>): Pick<ClusterNode, "name" | "ip" | "macs">[] {
  return [...added, ...updated.flatMap(({ before, after }) => (before.ip === after.ip ? [] : after))];
}

/** Returns a warning if other devices have replied at new addresses. `addressesInUse` covers the machines that the head knows there. */
export function addressesThatReply(
  change: Partial<Change>,
  { runningAt, leasedTo, responderAt, discovered }: InventoryView,
): string[] {
  const seenAt = new Map(discovered.map(({ mac, ip }) => [mac, ip]));
  const found = readdressed(change).map(({ name, ip, macs }) => {
    const responder = responderAt?.(ip);
    if (responder === undefined || runningAt?.(ip) !== undefined) return [];
    const { mac } = responder;
    const isKnown =
      mac === undefined
        ? leasedTo?.(ip) !== undefined || macs.some((own) => seenAt.get(own) === ip)
        : macs.includes(mac) || leasedTo?.(ip) === mac;
    return isKnown ? [] : [{ name, place: mac === undefined ? ip : `${ip} by ${mac}` }];
  });
  const conflicts = found.flat();
  if (conflicts.length === 0) return [];
  const places = conflicts.slice(0, 3).map(({ place }) => place);
  const list = `${places.join(", ")}${conflicts.length > places.length ? ", ..." : ""}`;
  return [
    `${namesText(conflicts.map(({ name }) => name))}: the new address is in use (${list}); unless that device is the node itself, change one of the two addresses`,
  ];
}

/** Returns a warning if a new name or address gives nodes another `bmc.address`, which their BMCs do not take by themselves. */
export function movedBmcs(
  { updated = [] }: Partial<Change>,
  stored: Directory,
  proposed: Directory,
): string[] {
  const found = updated.map(({ before, after }) => {
    if (before.name === after.name && before.ip === after.ip) return [];
    const { address, configure = false } = bmcOf(after, proposed);
    const isSame = address === undefined || (bmcOf(before, stored).address ?? address) === address;
    return isSame || configure ? [] : [after.name];
  });
  const names = found.flat();
  if (names.length === 0) return [];
  return [
    `${namesText(names)}: bmc.address changes too; give the BMC that address, or power commands can reach another machine`,
  ];
}
