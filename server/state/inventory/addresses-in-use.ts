import { namesText } from "../model/names-text.ts";
import type { ClusterNode } from "../model/node.ts";
import type { Hazard } from "../model/responses/changes.ts";
import { asNode, type Change, type InventoryView } from "./change.ts";

/** Returns the nodes to which a change gives a new address. */
export function readdressed({ added = [], updated = [] }: Partial<Change>): ClusterNode[] {
  return [
    ...added.map(asNode),
    ...updated.flatMap(({ before, after }) => (before.ip === after.ip ? [] : after)),
  ];
}

/** Returns warnings if a change gives nodes addresses with which other nodes still run. DHCP withholds those, so no conflict arises. */
export function heldAddresses(change: Partial<Change>, { runningAt, isLost }: InventoryView): string[] {
  const { updated = [], removed = [] } = change;
  const gone = new Set(removed.map(({ id }) => id));
  const names = new Map(updated.map(({ after }) => [after.id, after.name]));
  const found = readdressed(change).flatMap(({ id, name, ip }) => {
    const user = runningAt?.(ip);
    if (user === undefined || user.id === id || gone.has(user.id)) return [];
    return [{ name, user: names.get(user.id) ?? user.name, isUserLost: isLost?.(user) === true }];
  });
  return [...Map.groupBy(found, (pair) => pair.isUserLost)].map(([isUserLost, pairs]) => {
    const waiting = namesText(pairs.map(({ name }) => name));
    const users = namesText(pairs.map(({ user }) => user));
    return isUserLost
      ? `${waiting} can boot only if the lost nodes that had the new addresses no longer respond; switch these off if they still run: ${users}`
      : `${waiting} cannot boot while other nodes still run with the new addresses; reboot these first, all at once: ${users}`;
  });
}

/** Returns the hazards of new addresses that another machine has leased, or at which another device has replied. */
export function addressesInUse(
  change: Partial<Change>,
  { runningAt, leasedTo, responderAt, discovered, removedMachines }: InventoryView,
): Hazard[] {
  const gone = new Set(change.removed?.map(({ id }) => id));
  const seenAt = new Map(discovered.map(({ mac, ip }) => [mac, ip]));
  const found = readdressed(change).flatMap(({ name, ip, macs, machineId }) => {
    const [user, lessee, responder] = [runningAt?.(ip), leasedTo?.(ip), responderAt?.(ip)];
    if (user !== undefined && !gone.has(user.id)) return [];
    // The head cannot recognize the lease of a returning machine that only its switch port identifies.
    const mayBeOwn = macs.length === 0 && removedMachines?.of(machineId) !== undefined;
    if (lessee !== undefined && !macs.includes(lessee) && !mayBeOwn)
      return [
        { name, text: "another machine still has a lease on the new address", place: `${ip} by ${lessee}` },
      ];
    if (responder === undefined || user !== undefined) return [];
    const { mac } = responder;
    const isKnown =
      mac === undefined
        ? lessee !== undefined || macs.some((own) => seenAt.get(own) === ip)
        : macs.includes(mac) || lessee === mac;
    const place = mac === undefined ? ip : `${ip} by ${mac}`;
    return isKnown ? [] : [{ name, text: "the new address is in use", place }];
  });
  return [...Map.groupBy(found, ({ text }) => text)].map(([text, conflicts]) => {
    const places = conflicts.slice(0, 3).map(({ place }) => place);
    const list = `${places.join(", ")}${conflicts.length > places.length ? ", ..." : ""}`;
    return {
      requires: "force",
      message: `${namesText(conflicts.map(({ name }) => name))}: ${text} (${list})`,
    };
  });
}
