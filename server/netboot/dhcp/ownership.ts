import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { isBmc } from "../../state/model/identify.ts";
import { networkOf, poolOf } from "../../state/model/network.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { bmcReservation } from "../../state/model/settings/bmc.ts";
import type { DhcpRequest } from "./client.ts";
import type { Link } from "./link.ts";
import { option } from "../../state/dhcp-options/option-table.ts";
import type { DhcpView } from "./site.ts";

/** A request, and everything that its reply depends on. */
export type Context = {
  request: DhcpRequest;
  view: DhcpView;
  nowMs: number;
  /** The subnets from which the machine may get an address. */
  link: Link;
  /**
   * The node that sent the request, or undefined if the client is not a node in the inventory. A node gets its reserved
   * address even if the client identifier changes between its requests.
   */
  node: ClusterNode | undefined;
  /** The client's reserved address, if the client is the BMC of a node. */
  bmcIp?: Ipv4 | undefined;
};

/**
 * Returns the address that is reserved for a BMC, if that address belongs to the network that the request came from.
 */
export function bmcAddress(mac: Mac, { directory }: DhcpView, link: Link): Ipv4 | undefined {
  const node = directory.byBmc(mac);
  const ip = node === undefined ? undefined : bmcReservation(node)?.ip;
  return ip !== undefined && networkOf(ip, link) !== undefined ? ip : undefined;
}

/**
 * The state of an address for one client: `own` if the address belongs to this client, `free` if the address is
 * available, and `taken` if this client may not have it.
 */
export type Ownership = "own" | "free" | "taken";

/** Returns the fixed address of a node or a BMC, or undefined for an unknown machine, which uses the pool. */
export function reservedAddress({ node, bmcIp }: Context): Ipv4 | undefined {
  return node?.ip ?? bmcIp;
}

/**
 * Returns the address that was offered to this client. This is needed for a REQUEST that contains no address. The
 * client in the npm package `dhcp` sends such requests.
 */
export function offeredAddress(context: Context): Ipv4 | undefined {
  return reservedAddress(context) ?? lastAddress(context);
}

/** Determines whether this client may have the address. */
export function ownership(ip: Ipv4, context: Context): Ownership {
  const reserved = reservedAddress(context);
  if (reserved !== undefined) return ip === reserved ? "own" : "taken";
  return poolOwnership(ip, context);
}

function poolOwnership(ip: Ipv4, context: Context): Ownership {
  const { request, view, nowMs, link } = context;
  const network = networkOf(ip, link);
  if (network === undefined || poolOf(ip, network) === undefined || !mayUse(ip, context)) return "taken";
  const holder = view.leases.holder(ip, nowMs);
  if (holder === undefined) return view.leases.get(ip)?.mac === request.mac ? "own" : "free";
  // The address is quarantined because a host was found using it. A client that sends the address in `ciaddr` is that
  // host, and may keep it.
  if (holder.kind === "quarantine") return request.packet.ciaddr === ip ? "free" : "taken";
  return holder.mac === request.mac ? "own" : "taken";
}

/**
 * Returns true if a pool address may be assigned: the address is not reserved for a node, and does not belong to the
 * head or a router.
 */
function mayUse(ip: Ipv4, { link, view: { directory, site } }: Pick<Context, "link" | "view">): boolean {
  const isReserved = (directory.byIp(ip) ?? site.runningNodes?.().idAt(ip)) !== undefined;
  return ip !== site.address && link.every(({ router }) => ip !== router) && !isReserved;
}

/**
 * Chooses a pool address to offer. The order of preference is the client's current or previous address, the address
 * that the client requests, and any free address (RFC 2131 section 4.3.1). The subnets of a shared network are tried in
 * order.
 */
export function chooseAddress(context: Context): Ipv4 | undefined {
  const { request, view, nowMs, link } = context;
  for (const ip of [lastAddress(context), request.requestedIp]) {
    if (ip !== undefined && poolOwnership(ip, context) !== "taken") return ip;
  }
  for (const network of link) {
    const free = view.leases.freeAddress(network, nowMs, (ip) => mayUse(ip, context));
    if (free !== undefined) return free;
  }
  return undefined;
}

/** Returns the segments that have a pool, but no free address in it. */
export function exhaustedLinks(view: DhcpView, nowMs: number): Link[] {
  const links = [...Map.groupBy(view.site.networks, ({ wire }) => wire).values()] as unknown as Link[];
  const hasFree = (link: Link): boolean =>
    link.some(
      (network) => view.leases.freeAddress(network, nowMs, (ip) => mayUse(ip, { link, view })) !== undefined,
    );
  return links.filter((link) => link.some(({ pools }) => pools.length > 0) && !hasFree(link));
}

/**
 * Returns true if a new client must not get a pool address, because the pool is half full and the rest is reserved for
 * machines that boot from the network. Normally this limit applies only to BMCs, which are recognized by their vendor
 * class. Many BMCs send no distinctive vendor class. If a management network is configured, the limit therefore applies
 * to every client that is not booting.
 */
export function isPoolReserved(context: Context): boolean {
  const { request, view, nowMs, link } = context;
  const isLimited = view.site.management === undefined ? isBmc(request) : request.client.kind === "system";
  return isLimited && lastAddress(context) === undefined && view.leases.isHalfFull(link[0].wire, nowMs);
}

function lastAddress({ request, view, nowMs, link: [{ wire }] }: Context): Ipv4 | undefined {
  const identity = request.packet.options.has(option.clientId.code) ? request.identity : undefined;
  return view.leases.lastAddress(wire, request.mac, identity, nowMs);
}

/**
 * Returns true if this server knows the client or the requested address, and may therefore send a NAK. A
 * non-authoritative server ignores all other requests, because those requests may be meant for another server (RFC 2131
 * section 4.3.2).
 */
export function knowsClientOrAddress(requested: Ipv4, context: Context): boolean {
  const { request, view, link } = context;
  return (
    reservedAddress(context) !== undefined ||
    view.leases.poolLeaseOf(link[0].wire, request.mac) !== undefined ||
    view.directory.byIp(requested) !== undefined ||
    view.site.networks.some((network) => poolOf(requested, network) !== undefined)
  );
}
