import { naturalOrder } from "../../../common/natural-order.ts";
import { ipv4ToNumber, parseIpv4 } from "../../base/lib/ipv4.ts";
import { nextMac, parseMac } from "../../base/lib/mac.ts";
import { nextRelayPort, parseRelayPort } from "./machine-identity.ts";
import type { PlannedChange } from "./responses/changes.ts";

type CountsUp = (value: unknown, next: unknown) => boolean;

/** The values that can count up from one added or removed node to the next. */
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
  const runs: PlannedChange[][] = [];
  const latestRuns = new Map<string, PlannedChange[]>();
  for (const node of nodes) {
    const key = sharedValues(node);
    const run = latestRuns.get(key);
    const previous = run?.at(-1);
    if (run !== undefined && previous !== undefined && follows(previous, node)) run.push(node);
    else {
      const next = [node];
      latestRuns.set(key, next);
      runs.push(next);
    }
  }
  return runs;
}

function sharedValues({ change, renamedFrom, values }: PlannedChange): string {
  const shared = values.map((value) =>
    change !== "changed" && sequences.has(value.path) ? [value.path, value.chosen] : value,
  );
  // Two ranges show which node gets which name only if each has one pattern of names.
  return JSON.stringify([change, renamedFrom && patternOf(renamedFrom), shared]);
}

function patternOf(name: string): string {
  return name.replace(/\d+(?=\D*$)/, "#");
}

function follows(previous: PlannedChange, node: PlannedChange): boolean {
  if (node.renamedFrom !== undefined)
    return (
      patternOf(previous.name) === patternOf(node.name) &&
      naturalOrder(previous.name, node.name) < 0 &&
      naturalOrder(previous.renamedFrom ?? "", node.renamedFrom) < 0
    );
  if (node.change === "changed") return true;
  const side = node.change === "added" ? "after" : "before";
  return node.values.every(
    (value, index) => sequences.get(value.path)?.(previous.values[index]?.[side], value[side]) ?? true,
  );
}
