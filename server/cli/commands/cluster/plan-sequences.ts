import { ipv4ToNumber, parseIpv4 } from "../../../base/lib/ipv4.ts";
import { nextMac, parseMac } from "../../../base/lib/mac.ts";
import { nextRelayPort, parseRelayPort } from "../../../state/model/machine-identity.ts";
import type { PlannedChange } from "../../../state/model/responses/changes.ts";

type CountsUp = (value: unknown, next: unknown) => boolean;

/** The values that can count up from one added node to the next. */
const sequences: ReadonlyMap<string, CountsUp> = new Map<string, CountsUp>([
  [
    "ip",
    (value, next) => {
      const [ip, nextIp] = [parseIpv4(String(value)), parseIpv4(String(next))];
      return ip !== undefined && nextIp !== undefined && ipv4ToNumber(ip) + 1 === ipv4ToNumber(nextIp);
    },
  ],
  [
    "macs",
    (value, next) =>
      Array.isArray(value) &&
      Array.isArray(next) &&
      value.length === next.length &&
      value.every((text, index) => {
        const mac = parseMac(String(text));
        return mac !== undefined && nextMac(mac, 1) === next[index];
      }),
  ],
  [
    "relayPort",
    (value, next) => {
      const port = parseRelayPort(String(value));
      return port !== undefined && nextRelayPort(port, 1) === parseRelayPort(String(next));
    },
  ],
]);

/** Splits the nodes of a plan into sets that can be printed as one entry: each value is equal for all nodes, or counts up by one. */
export function foldChanges(nodes: readonly PlannedChange[]): PlannedChange[][] {
  const position = new Map(nodes.map((node, index) => [node, index]));
  const first = ([node]: readonly PlannedChange[]): number => (node && position.get(node)) ?? 0;
  return [...Map.groupBy(nodes, sharedValues).values()]
    .flatMap(splitIntoSequences)
    .sort((one, other) => first(one) - first(other));
}

function sharedValues({ change, renamedFrom, values }: PlannedChange): string {
  if (change === "removed") return change;
  const shared = values.map((value) =>
    change === "added" && sequences.has(value.path) ? [value.path, value.chosen] : value,
  );
  return JSON.stringify([change, renamedFrom, shared]);
}

function splitIntoSequences(similar: readonly PlannedChange[]): PlannedChange[][] {
  const runs: PlannedChange[][] = [];
  for (const node of similar) {
    const run = runs.at(-1);
    const previous = run?.at(-1);
    if (run !== undefined && previous !== undefined && follows(previous, node)) run.push(node);
    else runs.push([node]);
  }
  return runs;
}

function follows(previous: PlannedChange, node: PlannedChange): boolean {
  return (
    node.change !== "added" ||
    node.values.every(
      ({ path, after }, index) => sequences.get(path)?.(previous.values[index]?.after, after) ?? true,
    )
  );
}
