import { formatSubnet, type Ipv4, subnetContains } from "../../base/lib/ipv4.ts";
import { type Network, onWireOf } from "../../state/model/network.ts";
import type { DhcpRequest } from "./client.ts";
import { noAddress } from "./packet.ts";

/** The subnets on a client's link (its L2 segment). An address is allocated from the first subnet if possible. */
export type Link = readonly [Network, ...Network[]];

export type LinkFound =
  | { kind: "link"; link: Link }
  | { kind: "foreign"; reason: "foreign-relay" | "foreign-network" };

type LinkFields = Pick<DhcpRequest, "packet" | "type" | "relay" | "subnetSelection">;

/**
 * Finds the link that a request came from. The first of these that is present determines the link:
 * - the relay's link selection, which takes precedence over option 118 (RFC 3527 section 3);
 * - the subnet selection, option 118 (RFC 3011);
 * - the relay's address;
 * - the client's current address;
 * - the subnet of the server's interface.
 */
export function findLink({ packet, type, relay, subnetSelection }: LinkFields, networks: Link): LinkFound {
  const { giaddr, ciaddr } = packet;
  const selected = relay.linkSelection ?? subnetSelection;
  if (selected !== undefined) return linkContaining(selected, networks, "foreign-network");
  if (giaddr !== noAddress) return linkContaining(giaddr, networks, "foreign-relay");
  // In a DISCOVER, `ciaddr` has no meaning.
  if (ciaddr !== noAddress && type !== "DISCOVER") return linkContaining(ciaddr, networks, "foreign-network");
  return { kind: "link", link: onWireOf(networks[0], networks) };
}

function linkContaining(ip: Ipv4, networks: Link, reason: "foreign-relay" | "foreign-network"): LinkFound {
  const network = networks.find(({ subnet }) => subnetContains(subnet, ip));
  return network === undefined
    ? { kind: "foreign", reason }
    : { kind: "link", link: onWireOf(network, networks) };
}

/** Formats a link for events, such as `10.0.2.0/24`. A shared network lists all its subnets. */
export function linkText(link: Link): string {
  return link.map(({ subnet }) => formatSubnet(subnet)).join(" and ");
}
