import type { Mac } from "../../base/lib/mac.ts";

/** A port of a switch. `name` and `aliases` are printable ASCII. */
export type SwitchPort = {
  name: string;
  aliases: readonly string[];
  macs: ReadonlySet<Mac>;
  /** The name of the aggregate, such as an LACP port channel, of which this port is a member. */
  aggregate?: string;
  /** True for an aggregate whose members the switch does not report. */
  hasUnknownMembers?: true;
};

export type MacTable = {
  ports: readonly SwitchPort[];
  /** The addresses whose port number stands for no known interface, with that number. */
  unplaced: ReadonlyMap<Mac, number>;
  /** The configured VLANs for which the switch did not respond. */
  silentVlans: readonly number[];
};

/** The result of reading a switch. */
export type SwitchTable = (MacTable & { error?: undefined }) | { error: string };

export function silentVlansText(vlans: readonly number[]): string {
  return `it does not respond for VLAN ${vlans.join(", ")}; check that this VLAN exists and, with SNMP v3, that the user may read the context vlan-${vlans[0]}`;
}

/** Removes what an administrator would not write: the unit in Junos's `ge-0/0/1.0`, and the medium in `gigabitEthernet 1/0/1 : copper`. */
export function comparable(name: string): string {
  return name
    .toLowerCase()
    .replaceAll(" ", "")
    .replace(/(?:\.0|(?<=\d):[a-z]+)$/, "");
}

/** Returns a function that finds the ports that an administrator can mean by a name. A bare number stands for the last number of a name. */
export function portFinder(ports: readonly SwitchPort[]): (planned: string) => readonly SwitchPort[] {
  const names = ports.flatMap((port) =>
    [...new Set([port.name, ...port.aliases].map(comparable))].map((name) => ({ name, port })),
  );
  const byName = Map.groupBy(names, ({ name }) => name);
  const byNumber = Map.groupBy(ports, ({ name }) => numberOf(name));
  return (planned) => {
    const named = byName.get(comparable(planned))?.map(({ port }) => port);
    if (named === undefined) return /^\d+$/.test(planned) ? (byNumber.get(Number(planned)) ?? []) : [];
    const exact = named.filter(({ name }) => name.toLowerCase() === planned.toLowerCase());
    return exact.length === 1 ? exact : named;
  };
}

/** Returns the number of a port. In a breakout port such as `swp3s1` or `et-0/0/3:1`, the last number is only that of a lane. */
function numberOf(name: string): number {
  return Number(/(\d+)(?:[s:]\d+)?$/.exec(comparable(name))?.[1]);
}
