import { type Mac, parseMac } from "../../base/lib/mac.ts";
import type { ClusterNode } from "./node.ts";
import type { Serial } from "./serial-number.ts";

/** The MAC addresses of a machine that has reported its serial number. `isNew` is false if it only added a NIC to the node's machine. */
export type LearnedMachine = { macs: readonly Mac[]; isNew: boolean };

/** Returns the history's line for a machine that discovery has given to a node. `learnedMachines` reads it back. */
export function matchLine(name: string, mac: Mac, rule: string, replaced: readonly string[]): string {
  return `${name}: mac ${mac}, found by ${rule}${replaced.length > 0 ? `, replaces ${replaced.join(", ")}` : ""}`;
}

/** Returns the machines that one change of the history has identified by serial number. `before` has the nodes before that change. */
export function learnedMachines(
  lines: readonly string[],
  before: readonly Pick<ClusterNode, "name" | "serial" | "macs">[],
): [Serial, LearnedMachine][] {
  const byName = new Map(before.map((node) => [node.name, node]));
  return lines.flatMap((line): [Serial, LearnedMachine][] => {
    const [, name = "", text = "", serial, replaces] =
      /^(\S+): mac (\S+), found by serial number ([^\s,]+)(, replaces .*)?$/.exec(line) ?? [];
    const [node, mac] = [byName.get(name), parseMac(text)];
    if (node?.serial === undefined || node.serial !== serial || mac === undefined) return [];
    const kept = replaces === undefined ? node.macs : [];
    return [[node.serial, { macs: [...kept, mac], isNew: kept.length === 0 }]];
  });
}
