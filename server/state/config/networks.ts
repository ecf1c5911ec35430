import type { ValidationError } from "../../base/lib/errors.ts";
import {
  formatIpv4Range,
  formatSubnet,
  type Ipv4,
  type Ipv4Range,
  ipv4ToNumber,
  isHostOf,
  rangeContains,
  type Subnet,
  subnetContains,
} from "../../base/lib/ipv4.ts";
import type { Network } from "../model/network.ts";
import type { ConfigKeys } from "./config.ts";

/** The configuration keys of one network. `subnet` is absent only if it failed validation. */
type NetworkSettings = Partial<ConfigKeys["networks"][number]>;

/** The configuration with as much of each additional network as is valid. */
export type NetworkFields = Omit<ConfigKeys, "networks"> & { networks: readonly NetworkSettings[] };

/**
 * Returns the head's networks, the local one first. Additional networks inherit `dns`, `domain` and `leaseSeconds`.
 * Without `sharedNetwork`, a network is on its own segment behind a relay. The local segment is named after the interface.
 */
export function networksOf(fields: NetworkFields): readonly [Network, ...Network[]] {
  const { subnet, pool, router, dns, domain, leaseSeconds, cache } = fields;
  const own: Network = {
    subnet,
    wire: fields.interface,
    pools: pool ?? [],
    ...(router === undefined ? {} : { router }),
    dns,
    domain,
    leaseSeconds,
    options: [],
    ...(cache && { cache }),
  };
  const further = fields.networks.flatMap((network): Network[] => {
    if (network.subnet === undefined) return [];
    return [
      {
        subnet: network.subnet,
        wire: network.sharedNetwork ?? formatSubnet(network.subnet),
        pools: network.pool ?? [],
        ...(network.router === undefined ? {} : { router: network.router }),
        dns: network.dns ?? dns,
        domain: network.domain ?? domain,
        leaseSeconds: network.leaseSeconds ?? leaseSeconds,
        options: network.options ?? [],
        ...(network.cache && { cache: network.cache }),
      },
    ];
  });
  return [own, ...further];
}

/** Yields the conflicts within and between networks. Fields that failed validation must be absent. */
export function* networkClashes(fields: Partial<NetworkFields>): Generator<ValidationError> {
  const { address, networks = [], management, ...own } = fields;
  yield* clashesWithin([], { ...own, ...(address === undefined ? {} : { address }) });
  for (const [index, network] of networks.entries())
    yield* clashesWithin(["networks", String(index)], network);
  if (management !== undefined) {
    yield* clashesWithin(["management"], management);
    if (management.interface === own.interface)
      yield {
        path: ["management", "interface"],
        message: "must differ from the nodes' interface; use another NIC or a VLAN",
      };
    if (management.address === own.api?.address)
      yield {
        path: ["api", "address"],
        message: "is on the management network, where the API is not served",
      };
  }
  const placed = [
    ...(own.subnet === undefined ? [] : [{ path: ["subnet"], subnet: own.subnet }]),
    ...networks.flatMap(({ subnet }, index) =>
      subnet === undefined ? [] : [{ path: ["networks", String(index), "subnet"], subnet }],
    ),
    ...(management === undefined ? [] : [{ path: ["management", "subnet"], subnet: management.subnet }]),
  ];
  for (const [index, { path, subnet }] of placed.entries()) {
    const other = placed.slice(0, index).find((earlier) => overlap(earlier.subnet, subnet));
    if (other !== undefined)
      yield { path, message: `${formatSubnet(subnet)} overlaps ${formatSubnet(other.subnet)}` };
  }
}

function* clashesWithin(
  at: readonly string[],
  { subnet, pool = [], router, cache, address }: NetworkSettings & { address?: Ipv4 },
): Generator<ValidationError> {
  if (subnet !== undefined) {
    for (const [key, ip] of [
      ["address", address] as const,
      ...pool.flatMap(({ from, to }) => [["pool", from] as const, ["pool", to] as const]),
      ["router", router] as const,
    ]) {
      if (ip === undefined || isHostOf(subnet, ip)) continue;
      const relation = subnetContains(subnet, ip) ? "the network or broadcast address of" : "outside";
      yield { path: [...at, key], message: `${ip} is ${relation} ${formatSubnet(subnet)}` };
    }
  }
  for (const [index, range] of pool.entries()) {
    const path = [...at, "pool"];
    if (address !== undefined && rangeContains(range, address))
      yield { path, message: `the pool contains the head's own address ${address}` };
    if (router !== undefined && rangeContains(range, router))
      yield { path, message: `the pool contains the router address ${router}` };
    if (cache !== undefined && cache.address !== address && rangeContains(range, cache.address))
      yield { path, message: `the pool contains the cache's address ${cache.address}` };
    const other = pool.slice(0, index).find((earlier) => rangesOverlap(earlier, range));
    if (other !== undefined)
      yield { path, message: `${formatIpv4Range(range)} overlaps ${formatIpv4Range(other)}` };
  }
}

/** Of two networks that overlap one contains the other. */
function overlap(left: Subnet, right: Subnet): boolean {
  return subnetContains(left, right.base) || subnetContains(right, left.base);
}

function rangesOverlap(left: Ipv4Range, right: Ipv4Range): boolean {
  return (
    ipv4ToNumber(left.from) <= ipv4ToNumber(right.to) && ipv4ToNumber(right.from) <= ipv4ToNumber(left.to)
  );
}
