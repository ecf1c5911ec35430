import type { Mac } from "../../base/lib/mac.ts";
import type { Config } from "../../state/config/config.ts";
import type { Interface } from "./interfaces.ts";
import { comparable } from "./switch-table.ts";

// By RFC 4188, a MAC table has the numbers of bridge ports, which another table maps to interfaces. Many switches put other numbers there.
// A wrong numbering usually names a port without a link or no port at all, so each numbering is tested against the interfaces.

/** The interface index of each bridge port. It is 0 if the switch does not report it. */
export type Mapping = ReadonlyMap<number, number>;

/** A port number in a MAC table, with the mapping that belongs to that table and one of its addresses. */
export type PortNumber = { number: number; mapping: Mapping; mac: Mac };

/** Returns the interface that a port number stands for. */
export type Numbering = (port: Omit<PortNumber, "mac">) => Interface | undefined;

export type NumberingFacts = {
  /** The different numbers on which the switch has learned an address. */
  learned: readonly PortNumber[];
  mappings: readonly Mapping[];
  interfaces: ReadonlyMap<number, Interface>;
  /** The indexes of the interfaces that belong to bridge ports. */
  bridged: ReadonlySet<number>;
};

type Setting = Config["switches"][string]["portNumbers"];

/** A switch can keep the addresses of a port for a while after its link has gone, so this share of the ports may have none. */
const staleShare = 1 / 4;

/** Returns the numbering that the switch's other tables confirm. @throws Error if they leave a doubt */
export function chooseNumbering(facts: NumberingFacts, setting: Setting): Numbering {
  const { bridge, byIndex, panel } = numberingsOf(facts);
  if (setting !== "auto") return setting === "bridge" ? bridge : byIndex;
  const { learned } = facts;
  const [first] = learned;
  if (first === undefined) return bridge;
  const fitCount = (numbering: Numbering): number => countFitting(learned, numbering, facts);
  const candidates = [bridge, byIndex].filter((numbering) => fitCount(numbering) > 0);
  const disputed = learned.find((port) => {
    const [one, other] = candidates.map((numbering) => numbering(port));
    return one !== undefined && other !== undefined && one !== other;
  });
  const fallback = fitCount(panel) > 0 ? panel : bridge;
  const chosen = disputed === undefined ? (candidates[0] ?? fallback) : betterOf(bridge, byIndex, facts);
  if (chosen === undefined) {
    const port = disputed ?? first;
    throw new Error(
      `its MAC table can be read in two ways; look up ${port.mac} on the switch, and set portNumbers to bridge if it is on ${bridge(port)?.name}, or to interface if it is on ${byIndex(port)?.name}`,
    );
  }
  const doubt = doubtAbout(chosen, facts);
  if (doubt !== undefined) {
    const { reason, example } = doubt;
    const advice =
      example === undefined || chosen === panel
        ? "identify its machines by serial number or MAC address"
        : `if the switch itself shows ${example.mac} on ${chosen(example)?.name}, set portNumbers to ${chosen === bridge ? "bridge" : "interface"}`;
    throw new Error(`${reason}; ${advice}`);
  }
  // Some switches are off by one only for their aggregates.
  const others = learned.filter((port) => chosen(port)?.kind !== "port");
  if (!isShifted(others, chosen, facts)) return chosen;
  return (port) => (chosen(port)?.kind === "port" ? chosen(port) : undefined);
}

function numberingsOf({
  mappings,
  interfaces,
}: NumberingFacts): Record<"bridge" | "byIndex" | "panel", Numbering> {
  const pairs = mappings.flatMap((mapping) => [...mapping]);
  // A switch that numbers its bridge ports like its interfaces may omit some or all of the mapping.
  const isAlike = pairs.every(([number, index]) => index === number || index === 0);
  const inOrder = [...new Map(pairs)].toSorted(([one], [other]) => one - other);
  return {
    bridge: ({ number, mapping }) => interfaces.get(isAlike ? number : (mapping.get(number) ?? 0)),
    byIndex: ({ number }) => interfaces.get(number),
    // The number on the front panel counts only if both the port's position and its name have it.
    panel: ({ number }) => {
      const found = interfaces.get(inOrder[number - 1]?.[1] ?? 0);
      return Number(/\d+$/.exec(comparable(found?.name ?? ""))?.[0]) === number && found?.link !== undefined
        ? found
        : undefined;
    },
  };
}

/** Counts the numbers that stand for a port on which the switch can have learned an address. */
function countFitting(
  ports: readonly PortNumber[],
  numbering: Numbering,
  { bridged }: NumberingFacts,
): number {
  return ports.filter((port) => {
    const found = numbering(port);
    if (found === undefined || found.link === "down") return false;
    return bridged.has(found.index) || (bridged.size === 0 && found.kind !== "virtual");
  }).length;
}

/** Returns the numbering that fits more ports. The less likely one must lead by two, because one stale entry could explain a lead of one. */
function betterOf(bridge: Numbering, byIndex: Numbering, facts: NumberingFacts): Numbering | undefined {
  // A mapping that has the bridge port 0 breaks the standard, in which 0 means that the port is unknown.
  const isStandard = !facts.mappings.some((mapping) => mapping.has(0));
  const [likely, unlikely] = isStandard ? [bridge, byIndex] : [byIndex, bridge];
  const lead = countFitting(facts.learned, likely, facts) - countFitting(facts.learned, unlikely, facts);
  if (lead >= 1) return likely;
  return lead <= -2 ? unlikely : undefined;
}

/** Returns why the best numbering cannot be trusted, with a row that an administrator can look up on the switch. */
function doubtAbout(
  numbering: Numbering,
  facts: NumberingFacts,
): { reason: string; example?: PortNumber } | undefined {
  const { learned, bridged } = facts;
  const named = learned.filter((port) => numbering(port) !== undefined);
  const [example] = named;
  // Without a mapping, addresses on the interface of a VLAN show that the numbers are not interface indexes.
  const virtual = bridged.size === 0 ? named.filter((port) => numbering(port)?.kind === "virtual") : [];
  if (example === undefined || virtual.length > named.length * staleShare) {
    const numbers = (example === undefined ? learned : virtual).slice(0, 3).map(({ number }) => number);
    return {
      reason: `its MAC table has port numbers that match none of its ports, such as ${numbers.join(", ")}`,
    };
  }
  const down = named.filter((port) => numbering(port)?.link === "down");
  if (down[0] !== undefined && down.length > named.length * staleShare) {
    const reason = `its MAC table has addresses on ports without a link (${down.length} of ${named.length})`;
    return { reason, example: down[0] };
  }
  if (!isShifted(learned, numbering, facts)) return undefined;
  const reason =
    "the port numbers in its MAC table may be off by one, because the neighbouring ports fit its links better";
  return { reason, example };
}

/** Returns true if the numbers fit the links better after adding or subtracting one. */
function isShifted(ports: readonly PortNumber[], numbering: Numbering, facts: NumberingFacts): boolean {
  const countWith = (step: number): number =>
    countFitting(ports, ({ number, mapping }) => numbering({ number: number + step, mapping }), facts);
  return Math.max(countWith(-1), countWith(1)) > countWith(0);
}
