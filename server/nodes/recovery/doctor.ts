import type { Config } from "../../state/config/config.ts";
import { type Check, warn } from "../../state/model/check.ts";

const risks: readonly (readonly [key: keyof Config["recovery"], risk: string])[] = [
  ["limits", "a user can exhaust a node's memory or processes"],
  ["reboot", "a node stays down after a kernel panic or a hang"],
  ["netconsole", "the message of a kernel panic may be lost"],
  ["powerCycle", "a silent node is not power-cycled"],
  ["drain", "a node that keeps crashing still takes work"],
];

/** Recommends the recovery keys that are off, as they are in a configuration from an earlier release. */
export function recoveryChecks({ config: { recovery, file } }: { config: Config }): Check[] {
  const off = risks.filter(([key]) => !recovery[key]);
  if (off.length === 0) return [];
  const keys = off.map(([key]) => `recovery.${key}`).join(", ");
  const fix = `set ${keys} to true in ${file}, then restart the head and reboot the nodes`;
  return [warn("recovery", off.map(([, risk]) => risk).join("\n"), fix)];
}
