import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { BootEvent, DhcpClientKind } from "./boot-event.ts";
import { subjectOf } from "./boot-identity.ts";
import type { Directory } from "./directory.ts";
import {
  type ClientId,
  clientIdText,
  duidOfClientId,
  type Identifier,
  isSameUuid,
  type RelayPort,
  relayPortText,
  switchPortOf,
  type Uuid,
  uuidTheOtherWayRound,
} from "./machine-identity.ts";
import type { ClusterNode, Lease } from "./node.ts";
import type { UuidSightings } from "./uuid-sightings.ts";

/** The sender of a request. In a conflict, `nodes` lists every node that the request's identifiers match. */
export type Identity =
  | { kind: "node"; node: ClusterNode }
  | { kind: "unknown" }
  | { kind: "conflict"; nodes: readonly ClusterNode[]; message: string };

/** The identifiers that a machine and its relays send in one DHCP or DHCPv6 request. */
export type Said = {
  /** The NIC that sent the request. A DHCPv6 request may not reveal it. */
  mac: Mac | undefined;
  /** The MAC address in the client's DUID (DUID-LL, DUID-LLT). It is the same for requests from all NICs of the machine. */
  machineMac?: Mac | undefined;
  uuid: Uuid | undefined;
  /** True if the firmware generated the UUID instead of sending the board's UUID (see `UuidSightings`). */
  isOwnUuid?: boolean;
  clientId: ClientId | undefined;
  relayPort: RelayPort | undefined;
  /** `system`: any client that is not firmware or a loader, such as an operating system or a BMC. */
  client?: { kind: DhcpClientKind };
  vendorClass?: string | undefined;
};

/** The data in which `identify` looks up a request. `leases` is absent for proxyDHCP and DHCPv6, which keep no leases. */
type Known = {
  directory: Directory;
  leases?: {
    get: (ip: Ipv4) => Lease | undefined;
    ownLeaseOf: (mac: Mac) => Lease | undefined;
    hasPoolLease: (mac: Mac) => boolean;
  };
  sightings?: UuidSightings;
  site?: object & { switches?: object };
};

/**
 * Finds the node that sent a request, by MAC, UUID, client identifier or switch port. Returns a conflict if these match
 * different nodes, because a wrong guess would give one machine the name and disk layout of another.
 */
export function identify(said: Said, known: Known, nowMs: number): Identity {
  const { mac, uuid } = said;
  const claims = claimsOf(said, known.directory).filter(
    (claim, _, all) => !claim.isSwitchPort || !sharesSwitchPort(said, claim.node, all, known, nowMs),
  );
  const nodes = [...new Set(claims.map(({ node }) => node))];
  const [node] = nodes;
  if (nodes.length > 1) {
    const pointsTo = claims.map((claim) => `${claim.what} belongs to ${claim.node.name}`).join(", ");
    const message = `cannot identify ${mac ?? "a machine"} because it matches more than one node: ${pointsTo}`;
    return { kind: "conflict", nodes, message };
  }
  const other = known.sightings?.otherOf(said, nowMs);
  if (other !== undefined && node !== undefined) {
    const message = `two machines use the MAC ${mac} (UUIDs ${uuid} and ${other}); neither is accepted as ${node.name}`;
    return { kind: "conflict", nodes, message };
  }
  const found = node ?? remembered(said, known);
  return found === undefined ? { kind: "unknown" } : { kind: "node", node: found };
}

/**
 * Returns a `refused` event for each node that an ambiguous request matches. If the request has no MAC address, the event uses the node's
 * first one.
 */
export function conflictEvents(
  mac: Mac | undefined,
  { nodes, message }: Identity & { kind: "conflict" },
  nowMs: number,
): BootEvent[] {
  return nodes.flatMap((node): BootEvent[] => {
    const port = mac ?? node.macs[0];
    if (port === undefined) return [];
    return [{ kind: "refused", ...subjectOf(port, node), atMs: nowMs, step: "offered", message }];
  });
}

/** Returns the identifiers of a request that are stored in its boot event. */
export function saidOf({ uuid, relayPort }: Pick<Said, "uuid" | "relayPort">): {
  uuid?: Uuid;
  relayPort?: RelayPort;
} {
  return {
    ...(uuid === undefined ? {} : { uuid }),
    ...(relayPort === undefined ? {} : { relayPort }),
  };
}

/** Returns a node that the request's identifiers match, without checking for conflicts. */
export function claimedNode(said: Said, directory: Directory): ClusterNode | undefined {
  return claimsOf(said, directory).find(({ isSwitchPort }) => !isSwitchPort || said.client?.kind !== "system")
    ?.node;
}

/** A match between one identifier in a request and a node. `what` describes the identifier, for error messages. */
type Claim = { what: string; node: ClusterNode; isSwitchPort: boolean };

/** Matches the DHCP vendor classes of BMCs. `udhcp` is left out although some BMCs send it, because operating systems send it too. */
const bmcClass = /iDRAC|CPQRIB|iLO|BMC/;

/** Returns true if the vendor class of a request is that of a BMC. */
export function isBmc({ client, vendorClass = "" }: Said): boolean {
  return client?.kind === "system" && bmcClass.test(vendorClass);
}

/**
 * Returns true if a request that arrives on the switch port of the node `owner` comes from a second device, such as a BMC (RFC 3046 section
 * 4). Returns false for every boot request, because the sender may be new hardware that replaces the node.
 */
function sharesSwitchPort(
  { mac, client, vendorClass = "" }: Said,
  owner: ClusterNode,
  claims: readonly Claim[],
  { leases }: Known,
  nowMs: number,
): boolean {
  if (client?.kind !== "system") return false;
  const others = claims.filter(({ isSwitchPort }) => !isSwitchPort);
  // Another identifier, such as the MAC address, also matches a node. If that node is configured for a switch port too, the cabling may be
  // wrong. Return false then, so that the conflict is reported.
  if (others.length > 0) return others.every(({ node }) => node.relayPort === undefined);
  if (leases === undefined || mac === undefined) return false;
  const lease = leases.get(owner.ip);
  if (lease?.mac === mac) return false;
  if (bmcClass.test(vendorClass)) return true;
  if (lease === undefined) return false;
  return (lease.state === "bound" && lease.expiresAtMs > nowMs) || leases.hasPoolLease(mac);
}

function claimsOf({ mac, machineMac, uuid, clientId, relayPort }: Said, directory: Directory): Claim[] {
  const claims: Claim[] = [];
  const claim = (node: ClusterNode | undefined, what: () => string, isSwitchPort = false): void => {
    if (node !== undefined) claims.push({ what: what(), node, isSwitchPort });
  };
  if (mac !== undefined) claim(directory.byMac(mac), () => `MAC ${mac}`);
  if (machineMac !== undefined && machineMac !== mac) {
    claim(directory.byMac(machineMac), () => `MAC ${machineMac}`);
  }
  if (uuid !== undefined) claim(nodeOfUuid(uuid, directory), () => `UUID ${uuid}`);
  if (clientId !== undefined) {
    claim(nodeOfClientId(clientId, directory), () => `client identifier ${clientIdText(clientId)}`);
  }
  if (relayPort !== undefined) {
    claim(directory.byIdentifier(relayPort), () => `switch port ${relayPortText(relayPort)}`, true);
  }
  return claims;
}

function nodeOfUuid(uuid: Uuid, directory: Directory): ClusterNode | undefined {
  return directory.byIdentifier(uuid) ?? directory.byIdentifier(uuidTheOtherWayRound(uuid));
}

/** Finds a node by the whole client identifier, or by the DUID in it, which DHCPv6 also uses (RFC 4361 section 6.1). */
function nodeOfClientId(id: ClientId, directory: Directory): ClusterNode | undefined {
  const whole = directory.byIdentifier(id);
  if (whole !== undefined) return whole;
  const duid = duidOfClientId(id);
  return duid === undefined ? undefined : directory.byIdentifier(duid);
}

/**
 * Finds a node through the DHCP lease of the request's MAC address. This is needed because firmware sends the UUID, but the operating
 * system does not. Returns undefined if the request's UUID or switch port differs from the node's.
 */
function remembered(
  { mac, uuid, relayPort }: Said,
  { directory, leases, site }: Known,
): ClusterNode | undefined {
  const lease = mac === undefined ? undefined : leases?.ownLeaseOf(mac);
  const node = lease === undefined ? undefined : nodeOfLease(lease, directory);
  if (node === undefined) return undefined;
  // The machine has lost its MAC address in the inventory. A port that is read by SNMP must not bring it back without an administrator.
  if (lease?.knownBy === "port" && switchPortOf(node.relayPort, site?.switches) !== undefined)
    return undefined;
  if (node.uuid !== undefined && uuid !== undefined && !isSameUuid(node.uuid, uuid)) return undefined;
  if (node.relayPort !== undefined && relayPort !== undefined && node.relayPort !== relayPort)
    return undefined;
  return node;
}

/**
 * Returns the identifier to store in a DHCP lease, so that the lease's node can be found later. "port" means that the node has only MAC
 * addresses. The node's ID or name is not used, because both stay the same when the hardware is replaced.
 */
export function knownBy({ uuid, clientIds, relayPort }: ClusterNode): Identifier | "port" {
  return uuid ?? clientIds?.[0] ?? relayPort ?? "port";
}

/** Like `knownBy`. A port that is read by SNMP has not identified the request of a MAC address that is in the inventory. */
export function leaseKey(node: ClusterNode, mac: Mac, switches: object | undefined): Identifier | "port" {
  const key = knownBy(node);
  return key === node.relayPort &&
    node.macs.includes(mac) &&
    switchPortOf(node.relayPort, switches) !== undefined
    ? "port"
    : key;
}

function nodeOfLease(
  { ip, hostname, knownBy: former }: Lease,
  directory: Directory,
): ClusterNode | undefined {
  const found = former === undefined || former === "port" ? undefined : directory.byIdentifier(former);
  if (found !== undefined) return found;
  const node = directory.byIp(ip);
  if (node === undefined || node.name !== hostname || knownBy(node) === "port") return undefined;
  // If the identifier stored in the lease (a UUID, for example) has since changed on the node, the hardware was replaced: no match.
  // Leases from version 0.1 store no identifier.
  return former === undefined || ofSameKind(former, node) === undefined ? node : undefined;
}

/** Returns the node's current identifier of the same kind (MAC, UUID, switch port, client ID) as `former`, if it has one. */
function ofSameKind(
  former: Identifier | "port",
  { macs, uuid, clientIds, relayPort }: ClusterNode,
): string | undefined {
  if (former === "port") return macs[0];
  if (former.includes("-")) return uuid;
  return former.includes("/") ? relayPort : clientIds?.[0];
}
