import { exceedsLimit, limits } from "../../base/lib/limits.ts";
import type { Reading } from "../../base/lib/read-address.ts";
import { namesText } from "../model/names-text.ts";
import { portBrackets, type RelayPort, relayPortText } from "../model/machine-identity.ts";

// A breakout cable splits a port into lanes, so that two numbers of the name count up. `FIRST+` cannot know how many lanes a port has.

/** Expands the brackets in a comma-separated list of ports, as in `sw1/swp[1-12]s[0-3]`. The last bracket counts fastest. */
export function expandPortRanges(list: string): Reading<string> {
  const ports: string[][] = [];
  let total = 0;
  for (const item of list.split(",")) {
    let names = [""];
    // The captured bounds of each bracket stand between the literal parts.
    const parts = item.split(portBrackets);
    for (let at = 0; at < parts.length; at += 3) {
      const [literal = "", from, to] = parts.slice(at, at + 3);
      const count = from === undefined ? 1 : Number(to) - Number(from) + 1;
      if (count < 1) return { error: `has the range [${from}-${to}], which ends before it starts` };
      if (total + names.length * count > limits.nodes) return { error: exceedsLimit(limits.nodes, "ports") };
      const numbers = Array.from({ length: count }, (_, step) =>
        from === undefined ? "" : String(Number(from) + step).padStart(from.length, "0"),
      );
      names = names.flatMap((name) => numbers.map((number) => name + literal + number));
    }
    ports.push(names);
    total += names.length;
  }
  return { value: ports.flat().join() };
}

type Port = { name: string; relayPort?: RelayPort };

/** Warns of new ports such as `swp1s4`, which usually result from counting with `+` past the last lane. */
export function laneWarnings(changes: readonly { before?: Port; after: Port }[]): string[] {
  const names = changes.flatMap(({ before, after: { name, relayPort } }) => {
    if (relayPort === undefined || relayPort === before?.relayPort) return [];
    return Number(/\ds(\d+)$/.exec(relayPortText(relayPort))?.[1]) > 3 ? name : [];
  });
  if (names.length === 0) return [];
  return [
    `${namesText(names)}: the lane of the switch port is above s3, which most breakout ports lack; to continue on the next port, write a range such as swp[1-12]s[0-3]`,
  ];
}
