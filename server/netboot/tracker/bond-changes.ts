import type { BondReport, NodeReport } from "../../../common/contract.ts";
import type { BondChange } from "../../state/model/boot-event.ts";

/** A change of a bond that is recorded as an event. */
export type BondNews = { bond: string; change: BondChange; message: string };

/** Returns the changes between two reports of a node's NIC bonds. For the first report, it returns the bonds that are degraded. */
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
  // Also compare the failover counter, because the bond may have switched to another NIC and back between two reports.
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
    return [{ bond: bond.name, change: "recovered", message: "all member NICs have link again" }];
  return [];
}

type Links = Pick<NodeReport, "bonds" | "missingPorts">;

/** Returns one problem for each missing NIC and each degraded bond. A bond's key changes when other members are affected. */
export function linkProblems({ bonds = [], missingPorts = [] }: Links): { key: string; text: string }[] {
  return [
    ...missingPorts.map((port) => ({
      key: `interface ${port}`,
      text: `interface ${port}: configured, but the node has no matching NIC`,
    })),
    ...bonds.flatMap((bond) => {
      const trouble = bondTrouble(bond);
      const key = ["bond", bond.name, ...downPorts(bond).toSorted()].join(" ");
      return trouble === undefined ? [] : { key, text: `bond ${bond.name}: ${trouble}` };
    }),
  ];
}

/** Returns one message for each missing NIC and each degraded bond. */
export function linkTroubles(links: Links): string[] {
  return linkProblems(links).map(({ text }) => text);
}

/** Describes what is wrong with a bond, or returns undefined if it is healthy. */
export function bondTrouble(bond: BondReport): string | undefined {
  const down = downPorts(bond);
  if (down.length === 0) return bond.up ? undefined : "has no member NICs";
  if (down.length === bond.ports.length) return "no member NIC has link";
  return `no link on ${down.join(", ")}`;
}

function downPorts({ ports }: BondReport): string[] {
  return ports.filter(({ up }) => !up).map(({ name }) => name);
}
