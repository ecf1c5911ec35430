import type { BondReport } from "../../common/contract.ts";
import type { BondChange } from "../model/boot-event.ts";

/** What is to be told of a node's bonds. */
export type BondNews = { bond: string; change: BondChange; message: string };

/** The difference between two reports. `before` undefined: nothing is known yet, then only what is bad is news. */
export function bondChanges(
  before: readonly BondReport[] | undefined,
  after: readonly BondReport[],
): readonly BondNews[] {
  return after.flatMap((bond) => {
    const known = before?.find(({ name }) => name === bond.name);
    return [...failover(known, bond), ...linkNews(known, bond)];
  });
}

function failover(before: BondReport | undefined, { name, active, failovers }: BondReport): BondNews[] {
  if (before === undefined || active === undefined) return [];
  // There and back again between two reports is one as well, and so is one with a report in between that has no active port.
  const moved = before.active !== undefined && before.active !== active;
  if (!moved && failovers <= before.failovers) return [];
  const from = before.active === undefined ? "" : `from ${before.active} `;
  return [{ bond: name, change: "failover", message: `failed over ${from}to ${active}` }];
}

function linkNews(before: BondReport | undefined, bond: BondReport): BondNews[] {
  const wasDown = before === undefined ? [] : downPorts(before);
  const down = downPorts(bond);
  const news = down.filter((port) => !wasDown.includes(port));
  if (news.length > 0) return [{ bond: bond.name, change: "degraded", message: bondTrouble(bond) ?? "" }];
  if (wasDown.length > 0 && down.length === 0)
    return [{ bond: bond.name, change: "recovered", message: "all ports have a link again" }];
  return [];
}

/** What is wrong with a node's links, a sentence each; empty: nothing. */
export function linkTroubles(bonds: readonly BondReport[], missingPorts: readonly string[]): string[] {
  return [
    ...missingPorts.map((port) => `port ${port}: described, and the machine has no such port`),
    ...bonds.flatMap((bond) => {
      const trouble = bondTrouble(bond);
      return trouble === undefined ? [] : `bond ${bond.name}: ${trouble}`;
    }),
  ];
}

/** What is wrong with a bond, in words; undefined: nothing. */
export function bondTrouble(bond: BondReport): string | undefined {
  const down = downPorts(bond);
  if (down.length === 0) return bond.up ? undefined : "has no port";
  if (down.length === bond.ports.length) return "no port has a link";
  return `no link on ${down.join(", ")}`;
}

function downPorts({ ports }: BondReport): string[] {
  return ports.filter(({ up }) => !up).map(({ name }) => name);
}
