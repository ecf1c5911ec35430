import type { Ipv4 } from "../lib/ipv4.ts";
import type { Mac } from "../lib/mac.ts";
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
  type Uuid,
  uuidTheOtherWayRound,
} from "./machine-identity.ts";
import type { ClusterNode, Lease } from "./node.ts";
import type { UuidSightings } from "./uuid-sightings.ts";

/** Who asks. `nodes`: all that what the machine says points to. */
export type Identity =
  | { kind: "node"; node: ClusterNode }
  | { kind: "unknown" }
  | { kind: "conflict"; nodes: readonly ClusterNode[]; message: string };

/** All that a machine and the relays before it say of it in one request, by DHCP or by DHCPv6. */
export type Said = {
  /** The port that asks; a client of DHCPv6 may show none. */
  mac: Mac | undefined;
  /** A port of the same machine, by which it names itself whichever of them asks (DUID-LL, DUID-LLT). */
  machineMac?: Mac | undefined;
  uuid: Uuid | undefined;
  /** The UUID is the firmware's own, not the board's (`UuidSightings`). */
  isOwnUuid?: boolean;
  clientId: ClientId | undefined;
  relayPort: RelayPort | undefined;
  /** `system`: any client that is not firmware or a loader, such as an operating system or a BMC. */
  client?: { kind: DhcpClientKind };
  vendorClass?: string | undefined;
};

/** Beside another DHCP server, and by IPv6, there are no leases. */
type Known = {
  directory: Directory;
  leases?: {
    get: (ip: Ipv4) => Lease | undefined;
    ownLeaseOf: (mac: Mac) => Lease | undefined;
    hasPoolLease: (mac: Mac) => boolean;
  };
  sightings?: UuidSightings;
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
 * Returns a `refused` event for each node in a conflict. If the request has no MAC, the node's first MAC is used. One call
 * per attempt is enough, because a client without an address repeats only its first message.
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

/** What a machine says of itself, for the record of a boot. */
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

/** A node that one identifier of a request matches. */
type Claim = { what: string; node: ClusterNode; isSwitchPort: boolean };

/** Vendor classes of BMCs. Others send BusyBox's `udhcp`, which an installed system may send too. */
const bmcClass = /iDRAC|CPQRIB|iLO|BMC/;

/**
 * Returns whether a request from the switch port of `owner` is from another device on that port, such as its BMC (RFC 3046
 * section 4). A boot request never is: it may come from the hardware that replaces the node.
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
  // A node that is registered on another switch port is miscabled, which remains a conflict.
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

/** By the whole identifier, or by the DUID in it: that is the machine's in DHCPv6 as well (RFC 4361 section 6.1). */
function nodeOfClientId(id: ClientId, directory: Directory): ClusterNode | undefined {
  const whole = directory.byIdentifier(id);
  if (whole !== undefined) return whole;
  const duid = duidOfClientId(id);
  return duid === undefined ? undefined : directory.byIdentifier(duid);
}

/**
 * The node that the machine was known to be when it said more of itself: firmware sends a UUID, the system it boots does
 * not. Nothing it says now may speak against it, and a node that is known by its ports alone is known by those it has now.
 */
function remembered({ mac, uuid, relayPort }: Said, { directory, leases }: Known): ClusterNode | undefined {
  const lease = mac === undefined ? undefined : leases?.ownLeaseOf(mac);
  const node = lease === undefined ? undefined : nodeOfLease(lease, directory);
  if (node === undefined) return undefined;
  if (node.uuid !== undefined && uuid !== undefined && !isSameUuid(node.uuid, uuid)) return undefined;
  if (node.relayPort !== undefined && relayPort !== undefined && node.relayPort !== relayPort)
    return undefined;
  return node;
}

/**
 * What a lease remembers of its node. Neither a number nor the name would do: a node that is brought back has another number, and
 * both stay when another machine becomes the node.
 */
export function knownBy({ uuid, clientIds, relayPort }: ClusterNode): Identifier | "port" {
  return uuid ?? clientIds?.[0] ?? relayPort ?? "port";
}

function nodeOfLease(
  { ip, hostname, knownBy: former }: Lease,
  directory: Directory,
): ClusterNode | undefined {
  const found = former === undefined || former === "port" ? undefined : directory.byIdentifier(former);
  if (found !== undefined) return found;
  const node = directory.byIp(ip);
  if (node === undefined || node.name !== hostname || knownBy(node) === "port") return undefined;
  // Leases of version 0.1 have the node's name only. Later ones tell whether another machine has become the node.
  return former === undefined || ofSameKind(former, node) === undefined ? node : undefined;
}

/** None: the node is known by something else now, which the machine may not have said yet. */
function ofSameKind(
  former: Identifier | "port",
  { macs, uuid, clientIds, relayPort }: ClusterNode,
): string | undefined {
  if (former === "port") return macs[0];
  if (former.includes("-")) return uuid;
  return former.includes("/") ? relayPort : clientIds?.[0];
}
