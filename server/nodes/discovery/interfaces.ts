import type { Walk } from "./walk.ts";
import { comparable } from "./switch-table.ts";

/**
 * An interface of a switch. An `aggregate` is a group of ports, such as an LACP port channel. A `virtual` interface has no cable, such as
 * that of a VLAN. `link` is undefined if the switch does not report it.
 */
export type Interface = {
  index: number;
  name: string;
  aliases: string[];
  kind: "port" | "aggregate" | "virtual";
  link: "up" | "down" | undefined;
};

/** These values of ifType are propMultiplexor and ieee8023adLag. */
const aggregateTypes = new Set<unknown>([54, 161]);

/** Switches use this value of ifType for aggregates, for VLANs and for the logical unit of a port. */
const propVirtual = 53;

/** These values of ifType are softwareLoopback, tunnel, l2vlan, l3ipvlan and bridge. */
const virtualTypes = new Set<unknown>([24, 131, 135, 136, 209]);

/** These values of ifOperStatus are up, down, notPresent and lowerLayerDown. */
const links = new Map<unknown, Interface["link"]>([
  [1, "up"],
  [2, "down"],
  [6, "down"],
  [7, "down"],
]);

/** Returns the interfaces that have a name, by their index. `bridged` has the indexes that belong to bridge ports. */
export function interfacesOf(walk: Walk, bridged: ReadonlySet<number>): Map<number, Interface> {
  const interfaces = new Map<number, Interface>();
  for (const row of new Set([...(walk.ifName?.keys() ?? []), ...(walk.ifDescr?.keys() ?? [])])) {
    const [name = row, ...aliases] = [walk.ifName, walk.ifDescr]
      .map((column) => printable(column?.get(row)))
      .filter(Boolean);
    const index = Number(row);
    const kind = kindOf(walk.ifType?.get(row), name, bridged.has(index));
    interfaces.set(index, { index, name, aliases, kind, link: links.get(walk.ifOperStatus?.get(row)) });
  }
  return interfaces;
}

function kindOf(type: unknown, name: string, isBridged: boolean): Interface["kind"] {
  if (aggregateTypes.has(type)) return "aggregate";
  if (virtualTypes.has(type)) return "virtual";
  if (type !== propVirtual) return "port";
  // Junos puts the logical unit ge-0/0/1.0 in the place of the port ge-0/0/1.
  if (/\/\d+(?::\d+)?\.0$/.test(name)) return "port";
  return isBridged ? "aggregate" : "virtual";
}

/** Returns a function that lists the ports of an aggregate. The list is empty if the switch does not report them. */
export function memberFinder(
  walk: Walk,
  interfaces: ReadonlyMap<number, Interface>,
): (aggregate: Interface) => Interface[] {
  const pairs = [
    ...[...(walk.ifStackStatus?.keys() ?? [])].map((row) => row.split(".").map(Number)),
    ...[...(walk.dot3adAggPortAttachedAggID ?? [])].map(([row, value]) => [Number(value), Number(row)]),
  ].flatMap(([higher = 0, lower = 0]) => {
    const [aggregate, member] = [interfaces.get(higher), interfaces.get(lower)];
    return aggregate !== undefined && member?.kind === "port" ? [{ aggregate, member }] : [];
  });
  // The name is the key because Junos lists the members of ae0 below its logical unit ae0.0.
  const byName = Map.groupBy(pairs, ({ aggregate }) => comparable(aggregate.name));
  return ({ name }) => [...new Set(byName.get(comparable(name))?.map(({ member }) => member))];
}

function printable(value: unknown): string {
  const text = Buffer.isBuffer(value) ? value.toString("latin1", 0, 64) : "";
  return text
    .replace(/\0+$/, "")
    .trim()
    .replaceAll(/[^ -~]/g, "?");
}
