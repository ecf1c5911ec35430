import type { BondPortReport, BondReport } from "../../common/contract.ts";
import { shortText } from "./short-text.ts";

/** How /proc/net/bonding calls the modes (drivers/net/bonding/bond_main.c, bond_mode_name), and how the driver's options do. */
const modes: readonly (readonly [RegExp, string])[] = [
  [/^load balancing \(round-robin\)/, "balance-rr"],
  [/^fault-tolerance \(active-backup\)/, "active-backup"],
  [/^load balancing \(xor\)/, "balance-xor"],
  [/^fault-tolerance \(broadcast\)/, "broadcast"],
  [/^IEEE 802\.3ad/, "802.3ad"],
  [/^transmit load balancing/, "balance-tlb"],
  [/^adaptive load balancing/, "balance-alb"],
];

/** What /proc/net/bonding/NAME says, but for how often it has failed over, which the driver does not count. */
export type BondState = Omit<BondReport, "failovers">;

/** Reads /proc/net/bonding/NAME: a paragraph for the bond, one for each port. Undefined for what is none. */
export function parseBond(name: string, text: string): BondState | undefined {
  const [bond, ...others] = text
    .split(/\n\s*\n/)
    .map(fieldsOf)
    .filter((fields) => fields.size > 0 && !fields.has("Ethernet Channel Bonding Driver"));
  const modeText = bond?.get("Bonding Mode");
  if (bond === undefined || modeText === undefined) return undefined;
  const active = bond.get("Currently Active Slave");
  return {
    name,
    mode: modes.find(([pattern]) => pattern.test(modeText))?.[1] ?? shortText(modeText) ?? "unknown",
    ...(active === undefined || active === "None" ? {} : { active }),
    up: bond.get("MII Status") === "up",
    ports: others.flatMap(portOf),
  };
}

function fieldsOf(paragraph: string): Map<string, string> {
  const fields = new Map<string, string>();
  for (const line of paragraph.split("\n")) {
    const [, name, value] = /^\s*([^:]+): ?(.*)$/.exec(line) ?? [];
    // The first of a name: a port's 802.3ad details repeat some.
    if (name !== undefined && value !== undefined && !fields.has(name)) fields.set(name, value.trim());
  }
  return fields;
}

function portOf(fields: Map<string, string>): BondPortReport[] {
  const name = fields.get("Slave Interface");
  if (name === undefined) return [];
  const failures = Number(fields.get("Link Failure Count") ?? 0);
  return [
    { name, up: fields.get("MII Status") === "up", failures: Number.isInteger(failures) ? failures : 0 },
  ];
}

/** Counts how often each bond has changed its active port since the agent began. */
export class FailoverCount {
  readonly #seen = new Map<string, { active: string | undefined; failovers: number }>();

  counted(bond: BondState): BondReport {
    const before = this.#seen.get(bond.name);
    const { active = before?.active } = bond;
    const moved = before?.active !== undefined && before.active !== active;
    const failovers = (before?.failovers ?? 0) + (moved ? 1 : 0);
    this.#seen.set(bond.name, { active, failovers });
    return { ...bond, failovers };
  }
}
