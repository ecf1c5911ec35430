import { type Ipv4, ipv4FromNumber, ipv4ToNumber, type Subnet } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Directory } from "../model/directory.ts";
import { networkOf, onWireOf, poolOf, subnetsText } from "../model/network.ts";
import type { ClusterNode } from "../model/node.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import type { InventoryView, SiteNetwork } from "./change.ts";
import { saidAddresses } from "./validate/addresses.ts";
import type { Report } from "./validate/report.ts";

/**
 * Returns the lowest free address outside the pools for each node. It is taken from the L2 segment of the node's address in
 * `near`, where its machine was last seen, or else from the head's local segment. Addresses that a machine outside `macs` has leased or replies at come last.
 */
export function freeIps(
  near: readonly (Ipv4 | undefined)[],
  macs: ReadonlySet<Mac>,
  { site: { networks, address, memberAddresses = [] }, leasedTo, responderAt }: InventoryView,
  taken: (ip: Ipv4) => boolean,
  report: Report,
): Ipv4[] {
  const mayHave = (ip: Ipv4, { router, pools }: SiteNetwork): boolean =>
    !taken(ip) &&
    ip !== address &&
    !memberAddresses.includes(ip) &&
    ip !== router &&
    poolOf(ip, { pools }) === undefined;
  const isLeased = (ip: Ipv4): boolean => {
    const mac = leasedTo?.(ip);
    return mac !== undefined && !macs.has(mac);
  };
  const replies = (ip: Ipv4): boolean => {
    const responder = responderAt?.(ip);
    return responder !== undefined && (responder.mac === undefined || !macs.has(responder.mac));
  };
  function* candidates(network: SiteNetwork): Generator<Ipv4> {
    const leased: Ipv4[] = [];
    const inUse: Ipv4[] = [];
    for (const ip of hostsOf(network.subnet).filter((each) => mayHave(each, network)))
      if (replies(ip)) inUse.push(ip);
      else if (isLeased(ip)) leased.push(ip);
      else yield ip;
    yield* leased;
    yield* inUse;
  }
  const free = new Map(networks.map((network) => [network, candidates(network)]));
  const wanted = near.map(
    (seen) => (seen === undefined ? undefined : networkOf(seen, networks)) ?? networks[0],
  );
  const chosen = wanted.map((network) => {
    if (network === undefined) return undefined;
    for (const each of onWireOf(network, networks)) {
      const next = free.get(each)?.next();
      if (next?.done === false) return next.value;
    }
    return undefined;
  });
  for (const network of new Set(wanted.filter((_, index) => chosen[index] === undefined))) {
    if (network === undefined) continue;
    const needed = wanted.filter((each) => each === network).length;
    const had = wanted.filter((each, index) => each === network && chosen[index] !== undefined).length;
    const wire = subnetsText(onWireOf(network, networks));
    report([], `${wire} has too few free addresses outside the DHCP pool: ${had} free, ${needed} needed`);
  }
  return chosen.filter((ip) => ip !== undefined);
}

/** Returns the addresses that settings give to nodes, in addition to the `ip` of each node. */
export function addressesInSettings(
  nodes: readonly Pick<ClusterNode, "groups" | "settings">[],
  directory: Pick<Directory, "lineage">,
): ReadonlySet<string> {
  // Nodes that set nothing themselves have the very same settings as others of their groups.
  const settings = new Set(nodes.map((node) => effectiveSettings(node, directory)));
  return new Set(
    [...settings].flatMap((each) => [
      ...saidAddresses(each).map(({ ip }) => ip),
      ...(each.bmc?.address === undefined ? [] : [each.bmc.address]),
    ]),
  );
}

/** In order, without the network's and the broadcast address. */
function* hostsOf({ base, bits }: Subnet): Generator<Ipv4> {
  const first = ipv4ToNumber(base);
  for (let offset = 1; offset < 2 ** (32 - bits) - 1; offset += 1) yield ipv4FromNumber(first + offset);
}
