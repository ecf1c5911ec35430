import type { Mac } from "../../base/lib/mac.ts";
import type { Directory } from "../../state/model/directory.ts";
import { isSameUuid } from "../../state/model/machine-identity.ts";
import type { ClusterNode, DiscoveredMachine } from "../../state/model/node.ts";
import type { Phase } from "../../state/model/phase.ts";
import type { SerialReports } from "./serial-reports.ts";
import type { Switches } from "./switches.ts";

export type MatchFacts = {
  directory: Directory;
  tracker: {
    discovered: () => readonly DiscoveredMachine[];
    machineAt: (mac: Mac) => DiscoveredMachine | undefined;
    stateOf: (node: ClusterNode) => { phase: Phase };
  };
  serialReports: Pick<SerialReports, "of">;
  switches: Pick<Switches, "plannedPort" | "lastSeen" | "unplacedReason">;
  identities: { rulesOf: (node: ClusterNode) => { enrolment: unknown } };
  bootedNodes: { has: (node: ClusterNode) => boolean };
};

/** A rule that points from an unknown machine to a node. `rule` is `serial number X` or `switch port Y`. */
type Claim = { machine: DiscoveredMachine; node: ClusterNode; rule: string; isSerial: boolean };

/**
 * `first`: the node has never had a machine. `again`: it has run before, but has no MAC address. `nic`: a further NIC of the node's machine.
 * `replacement`: another machine than the one that the node names.
 */
export type Match = Claim & { kind: "first" | "again" | "nic" | "replacement" };

/** Why a machine or a node matches nothing. */
export type Mismatch = { node?: ClusterNode; macs: readonly Mac[]; message: string };

/** Decides which unknown machines are which nodes. Every doubt is a mismatch, because a wrong match gives away a node's secrets. */
export function matchMachines(facts: MatchFacts): { matches: Match[]; mismatches: Mismatch[] } {
  const machines = facts.tracker.discovered();
  const mismatches: Mismatch[] = [];
  const claims = [...serialClaims(machines, facts), ...portClaims(machines, facts, mismatches)];
  const byMachine = Map.groupBy(claims, ({ machine }) => machine);
  const byNode = Map.groupBy(claims, ({ node }) => node);
  const matches: Match[] = [];
  for (const [node, own] of byNode) {
    const [claim] = own as [Claim];
    const macs = [...new Set(own.map(({ machine }) => machine.mac))];
    const rivals = (byMachine.get(claim.machine) ?? []).filter((other) => other.node !== node);
    const kind = kindOf(claim, facts);
    const message = ambiguityOf(own, rivals) ?? refusalOf(claim, kind, facts);
    if (message === undefined) matches.push({ ...claim, kind });
    else mismatches.push({ node, macs, message });
  }
  const isSerialAwaited = facts.directory
    .nodes()
    .some(({ serial, macs }) => serial !== undefined && macs.length === 0);
  for (const { mac } of machines.filter((machine) => !byMachine.has(machine))) {
    if (isSerialAwaited) mismatches.push({ macs: [mac], message: unlistedText(facts.serialReports.of(mac)) });
    const message = facts.switches.unplacedReason(mac);
    if (message !== undefined) mismatches.push({ macs: [mac], message });
  }
  return { matches, mismatches };
}

/** Returns a message if the claims on one node come from several machines, or if its machine has `rivals`, which are claims on other nodes. */
function ambiguityOf(own: readonly Claim[], rivals: readonly Claim[]): string | undefined {
  const [claim] = own as [Claim];
  if (own.some(({ machine }) => machine.mac !== claim.machine.mac)) {
    const machines = own.slice(0, 4).map(({ machine, rule }) => `${machine.mac} by ${rule}`);
    return `several machines match it: ${machines.join(", ")}; correct the inventory, or switch off the wrong machine and wait a minute`;
  }
  if (rivals.length === 0) return undefined;
  const nodes = [claim, ...rivals].map(({ node, rule }) => `${node.name} by ${rule}`);
  return `${claim.machine.mac} matches more than one node: ${nodes.toSorted().join(", ")}`;
}

function serialClaims(
  machines: readonly DiscoveredMachine[],
  { directory, serialReports }: MatchFacts,
): Claim[] {
  return machines.flatMap((machine) => {
    const { serial, isWaiting = false } = serialReports.of(machine.mac) ?? {};
    const node = serial !== undefined && isWaiting ? directory.bySerial(serial) : undefined;
    return node === undefined ? [] : [{ machine, node, rule: `serial number ${serial}`, isSerial: true }];
  });
}

function portClaims(
  machines: readonly DiscoveredMachine[],
  facts: MatchFacts,
  mismatches: Mismatch[],
): Claim[] {
  const { directory, switches, serialReports } = facts;
  const unknown = new Map(machines.map((machine) => [machine.mac, machine]));
  const remembered = Map.groupBy(machines, ({ mac }) => switches.lastSeen(mac));
  return directory.nodes().flatMap((node): Claim[] => {
    const port = switches.plannedPort(node);
    if (port === undefined) return [];
    if (port.error !== undefined) {
      if (node.macs.length === 0) mismatches.push({ node, macs: [], message: port.error });
      return [];
    }
    const present = [...port.macs].flatMap((mac) => unknown.get(mac) ?? []);
    const [other] = [...port.macs].flatMap((mac) => directory.byMac(mac) ?? []);
    const found =
      present.length > 0 || other !== undefined
        ? present
        : port.names.flatMap((name) => remembered.get(name) ?? []);
    // If both nodes have serial numbers, those decide, and the cable is only in the wrong port.
    const candidates = found.filter(({ mac }) => {
      const serial = serialReports.of(mac)?.serial;
      return (
        node.serial === undefined || serial === undefined || (directory.bySerial(serial) ?? node) === node
      );
    });
    const macs = candidates.map(({ mac }) => mac);
    const elsewhere = macs.find((mac) => !port.names.includes(switches.lastSeen(mac) ?? port.name));
    const message =
      other !== undefined && (macs.length > 0 || node.macs.length === 0)
        ? `${other.name} is connected through its switch port ${port.name}; check the cables, and that this is not an uplink`
        : elsewhere &&
          `${elsewhere} is on ${switches.lastSeen(elsewhere)} too, so ${port.name} may be an uplink`;
    if (message === undefined)
      return candidates.map((machine) => ({
        machine,
        node,
        rule: `switch port ${port.name}`,
        isSerial: false,
      }));
    mismatches.push({ node, macs, message });
    return [];
  });
}

function kindOf(
  { machine, node, isSerial }: Claim,
  { tracker, serialReports, bootedNodes }: MatchFacts,
): Match["kind"] {
  const isSameBoard = (uuid: DiscoveredMachine["uuid"]): boolean =>
    uuid !== undefined && machine.uuid !== undefined && isSameUuid(uuid, machine.uuid);
  if (node.macs.length > 0) {
    const uuids = [node.uuid, ...node.macs.map((mac) => tracker.machineAt(mac)?.uuid)];
    return isSerial && uuids.some(isSameBoard) ? "nic" : "replacement";
  }
  const serial = serialReports.of(machine.mac)?.serial ?? node.serial;
  // A machine that DHCP has not recognized has neither the node's UUID nor its client identifiers.
  if ((node.uuid ?? node.clientIds) !== undefined || (node.serial ?? serial) !== serial) return "replacement";
  return tracker.stateOf(node).phase === "new" && !bootedNodes.has(node) ? "first" : "again";
}

function refusalOf(
  { machine, node, rule }: Claim,
  kind: Match["kind"],
  { tracker, identities }: MatchFacts,
): string | undefined {
  const match = `${machine.mac} has its ${rule}`;
  if (kind !== "first" && tracker.stateOf(node).phase === "up")
    return `${match}, but the node is up on another machine`;
  return identities.rulesOf(node).enrolment === undefined
    ? undefined
    : `${match}, but the node has an enrolled TPM; if its machine was replaced, first run provision tpm enroll ${node.name} --forget`;
}

function unlistedText(report: ReturnType<SerialReports["of"]>): string {
  if (report === undefined) return "it has reported no serial number, which needs a running iPXE or GRUB";
  if (report.error !== undefined) return `its serial number ${JSON.stringify(report.text)} ${report.error}`;
  return report.isWaiting
    ? `no node has its serial number ${report.serial}`
    : "it has stopped waiting in its loader; switch it on again";
}

/** Returns the mismatch of a match that only an administrator can accept. */
export function needsConsent({ machine: { mac }, node, rule, kind }: Match): Mismatch {
  const command = `provision discover ${node.name}${kind === "replacement" ? " --replace" : ""} --apply`;
  const reason = {
    first: "",
    again: ", but the node has run before",
    nic: ", and seems to be another NIC of its machine",
    replacement: ", but the node names another machine",
  }[kind];
  return { node, macs: [mac], message: `${mac} has its ${rule}${reason}; to accept it, run ${command}` };
}
