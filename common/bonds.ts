import { type BondReport, type NodeProblem, type NodeReport, problemLimits } from "./contract.ts";

/** This file lists the bonds with which a node has booted, as JSON. It exists only if the node has any. */
export const bondsFile = "/etc/provision/bonds.json";

export type ConfiguredBond = {
  name: string;
  mode: string;
  ports: readonly string[];
  /** Set if the settings ask for ARP monitoring, but the bond has no target. */
  lacksTarget?: true;
  /** `arguments` start the bond's guard (agent/native/bond-guard). */
  guard?: { arguments: readonly string[]; monitorsHead: boolean };
};

const kind = "bond";

/** Turns the `reason` fields of a report's bonds into problems, because an older head rejects a report with unknown fields. */
export function packBondReasons(report: NodeReport): NodeReport {
  const added: NodeProblem[] = [];
  const add = (subject: string, message: string | undefined): void => {
    if (message !== undefined) added.push({ kind, subject, message });
  };
  const bonds = (report.bonds ?? []).map(({ reason, ...bond }): BondReport => {
    add(bond.name, reason);
    const ports = bond.ports.map(({ reason: portReason, ...port }) => {
      add(`${bond.name}/${port.name}`, portReason);
      return port;
    });
    return { ...bond, ports };
  });
  if (added.length === 0) return report;
  return { ...report, bonds, problems: [...(report.problems ?? []), ...added].slice(0, problemLimits.count) };
}

/** Reverses `packBondReasons`. */
export function unpackBondReasons(report: NodeReport): NodeReport {
  if (report.bonds === undefined || report.problems === undefined) return report;
  const problems = [...report.problems];
  const take = (subject: string): { reason?: string } => {
    const at = problems.findIndex((problem) => problem.kind === kind && problem.subject === subject);
    const [found] = at === -1 ? [] : problems.splice(at, 1);
    return found === undefined ? {} : { reason: found.message };
  };
  const bonds = report.bonds.map((bond) => ({
    ...bond,
    ...take(bond.name),
    ports: bond.ports.map((port) => (port.up ? port : { ...port, ...take(`${bond.name}/${port.name}`) })),
  }));
  return { ...report, bonds, problems };
}

/** These NICs have an internal switch, which may drop frames that come from the NIC's own MAC address. */
export const pruningDrivers = /^(?:i40e|ice|mlx4_\w+|.*vf)$/;
