import {
  formatSubnet,
  type Ipv4,
  type Ipv4Range,
  isHostOf,
  rangeContains,
  type Subnet,
} from "../../base/lib/ipv4.ts";
import type { DhcpOption } from "./node.ts";
import type { RackCache } from "./rack-cache.ts";

/** An IPv4 network that the head serves. */
export type Network = {
  subnet: Subnet;
  /** The L2 segment (`sharedNetwork` in the configuration). A machine can have an address in any network on its segment. */
  wire: string;
  /** The address ranges for unknown machines. If it is empty, only nodes get addresses in this network. */
  pools: readonly Ipv4Range[];
  /** The default gateway (option 3). If absent, clients get no default route. */
  router?: Ipv4;
  /** The DNS servers (option 6). */
  dns: readonly Ipv4[];
  /** The domain name (option 15). */
  domain: string;
  leaseSeconds: number;
  options: readonly DhcpOption[];
  /** The HTTP cache for the nodes of this network. If absent, they download from the head. */
  cache?: RackCache;
};

/** Returns the network in which `ip` is a valid host address. */
export function networkOf<T extends Pick<Network, "subnet">>(
  ip: Ipv4,
  networks: readonly T[],
): T | undefined {
  return networks.find((network) => isHostOf(network.subnet, ip));
}

/** Returns this network, followed by the others on its L2 segment. */
export function onWireOf<T extends Pick<Network, "wire">>(
  network: T,
  networks: readonly T[],
): readonly [T, ...T[]] {
  return [network, ...networks.filter((other) => other !== network && other.wire === network.wire)];
}

export function poolOf(ip: Ipv4, { pools }: Pick<Network, "pools">): Ipv4Range | undefined {
  return pools.find((pool) => rangeContains(pool, ip));
}

/** Formats the subnets as `10.0.1.0/24, 10.0.2.0/24`. */
export function subnetsText(networks: readonly Pick<Network, "subnet">[]): string {
  return networks.map((network) => formatSubnet(network.subnet)).join(", ");
}
