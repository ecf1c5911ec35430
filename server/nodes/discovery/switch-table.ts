import type { Mac } from "../../base/lib/mac.ts";

/** A port of a switch. `name` and `aliases` are printable ASCII. */
export type SwitchPort = { name: string; aliases: readonly string[]; macs: ReadonlySet<Mac> };

/** The result of reading a switch. */
export type SwitchTable = { ports: readonly SwitchPort[]; error?: undefined } | { error: string };

/** Junos lists the logical interface `ge-0/0/1.0` as the bridge port of `ge-0/0/1`. */
function comparable(name: string): string {
  return name.toLowerCase().replaceAll(" ", "").replace(/\.0$/, "");
}

/** Returns a function that finds the ports that an administrator can mean by a name. A bare number stands for the last number of a name. */
export function portFinder(ports: readonly SwitchPort[]): (planned: string) => readonly SwitchPort[] {
  const names = ports.flatMap((port) =>
    [...new Set([port.name, ...port.aliases].map(comparable))].map((name) => ({ name, port })),
  );
  const byName = Map.groupBy(names, ({ name }) => name);
  const byNumber = Map.groupBy(ports, ({ name }) => Number(/\d+$/.exec(comparable(name))?.[0]));
  return (planned) =>
    byName.get(comparable(planned))?.map(({ port }) => port) ??
    (/^\d+$/.test(planned) ? (byNumber.get(Number(planned)) ?? []) : []);
}
