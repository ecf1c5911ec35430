import { type Mac, parseMac } from "../../base/lib/mac.ts";
import type { Config } from "../../state/config/config.ts";
import { type Interface, interfacesOf, memberFinder } from "./interfaces.ts";
import { chooseNumbering, type Mapping, type PortNumber } from "./port-numbers.ts";
import { comparable, type MacTable, type SwitchPort } from "./switch-table.ts";
import type { SwitchWalk, Walk } from "./walk.ts";

/** A row of a MAC table. `isLearned` is false for a static address, which a port also has without a link. */
type Row = PortNumber & { isLearned: boolean };

/** These are values of dot1dTpFdbStatus and dot1qTpFdbStatus. */
const rowStatus = { invalid: 2, learned: 3 };

/** Returns the ports of a switch with the MAC addresses on each. @throws Error if the switch's tables leave a doubt about the ports */
export function macTableOf(
  { main, vlans, silentVlans }: SwitchWalk,
  portNumbers: Config["switches"][string]["portNumbers"] = "auto",
): MacTable {
  const tables = (vlans.size === 0 ? [main] : [...vlans.values()]).map((walk) => ({
    walk,
    mapping: mappingOf(walk),
  }));
  const mappings = tables.map(({ mapping }) => mapping);
  const rows = tables.flatMap(({ walk, mapping }) => rowsOf(walk, mapping));
  if (rows.length === 0 && mappings.every(({ size }) => size === 0))
    throw new Error("it shows no MAC table; allow access to BRIDGE-MIB, or set vlans");
  const bridged = new Set(mappings.flatMap((mapping) => [...mapping.values()]).filter((index) => index > 0));
  const interfaces = interfacesOf(main, bridged);
  if (interfaces.size === 0) throw new Error("it shows no interfaces; allow access to IF-MIB");
  const learned = learnedNumbers(rows, main);
  const numbering = chooseNumbering({ learned, mappings, interfaces, bridged }, portNumbers);

  const macs = new Map<Interface, Set<Mac>>();
  for (const each of interfaces.values())
    if (bridged.size === 0 ? each.kind !== "virtual" : bridged.has(each.index)) macs.set(each, new Set());
  const unplaced = new Map<Mac, number>();
  for (const row of rows) {
    // The number 0 stands for the switch itself, or for a port that it does not know.
    const found = row.number === 0 ? undefined : numbering(row);
    if (found === undefined) unplaced.set(row.mac, row.number);
    else macs.set(found, (macs.get(found) ?? new Set<Mac>()).add(row.mac));
  }
  return { ports: portsOf(macs, memberFinder(main, interfaces)), unplaced, silentVlans };
}

function mappingOf({ dot1dBasePortIfIndex }: Walk): Mapping {
  return new Map([...(dot1dBasePortIfIndex ?? [])].map(([row, index]) => [Number(row), Number(index)]));
}

/** Returns true if the table of Q-BRIDGE-MIB has addresses, so that the older one of BRIDGE-MIB is not needed. */
export function hasVlanTable({ dot1qTpFdbPort }: Walk): boolean {
  return [...(dot1qTpFdbPort ?? [])].some(([row, port]) => port !== 0 && macOfRow(row, 1) !== undefined);
}

function rowsOf(walk: Walk, mapping: Mapping): Row[] {
  const isByVlan = hasVlanTable(walk) || (walk.dot1dTpFdbPort?.size ?? 0) === 0;
  const [ports, statuses] = isByVlan
    ? [walk.dot1qTpFdbPort, walk.dot1qTpFdbStatus]
    : [walk.dot1dTpFdbPort, walk.dot1dTpFdbStatus];
  return [...(ports ?? [])].flatMap(([row, number]) => {
    // Some switches number the rows, and have the address only in a column.
    const mac = isByVlan
      ? macOfRow(row, 1)
      : (macOfRow(row, 0) ?? macOfValue(walk.dot1dTpFdbAddress?.get(row)));
    const status = statuses?.get(row) ?? rowStatus.learned;
    if (mac === undefined || typeof number !== "number" || status === rowStatus.invalid) return [];
    return [{ mac, number, mapping, isLearned: status === rowStatus.learned }];
  });
}

/** Returns the address at the end of a row's index, which starts with at least `leading` other numbers. */
export function macOfRow(row: string, leading: number): Mac | undefined {
  const numbers = row.split(".").map(Number);
  const bytes = numbers.slice(leading).slice(-6);
  return bytes.every((byte) => byte < 256) ? macOfValue(Buffer.from(bytes)) : undefined;
}

function macOfValue(value: unknown): Mac | undefined {
  if (!Buffer.isBuffer(value)) return undefined;
  return parseMac(value.toString(value.length === 6 ? "hex" : "latin1"));
}

/** Returns one row for each port number on which the switch has received a frame. */
function learnedNumbers(rows: readonly Row[], { ifPhysAddress }: Walk): Row[] {
  const own = new Set([...(ifPhysAddress?.values() ?? [])].map(macOfValue));
  const learned = rows.filter(({ number, mac, isLearned }) => number !== 0 && isLearned && !own.has(mac));
  return [...new Map(learned.map((row) => [`${row.number} ${row.mapping.get(row.number)}`, row])).values()];
}

/** Adds the members of each aggregate. They get its addresses, because the switch does not report on which member it has learned one. */
function portsOf(
  macsByInterface: ReadonlyMap<Interface, ReadonlySet<Mac>>,
  membersOf: (aggregate: Interface) => Interface[],
): SwitchPort[] {
  const ports = new Map<Interface, SwitchPort>();
  const byName = new Map<string, Interface>();
  for (const [each, macs] of macsByInterface) {
    ports.set(each, { name: each.name, aliases: each.aliases, macs });
    byName.set(comparable(each.name), each);
  }
  for (const [aggregate, macs] of macsByInterface) {
    if (aggregate.kind !== "aggregate") continue;
    const members = membersOf(aggregate);
    const { name, aliases } = aggregate;
    if (members.length === 0) ports.set(aggregate, { name, aliases, macs, hasUnknownMembers: true });
    for (const listed of members) {
      const member = byName.get(comparable(listed.name)) ?? listed;
      byName.set(comparable(member.name), member);
      // A member without a link cannot be the port of a machine that the aggregate has seen.
      const all = new Set([...(ports.get(member)?.macs ?? []), ...(member.link === "down" ? [] : macs)]);
      ports.set(member, { name: member.name, aliases: member.aliases, macs: all, aggregate: name });
    }
  }
  return [...ports.values()];
}
