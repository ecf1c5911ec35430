import { parseIpv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Config } from "../../state/config/config.ts";
import type { Contact } from "../../state/model/contact.ts";
import type { Directory } from "../../state/model/directory.ts";
import { networkOf } from "../../state/model/network.ts";
import type { ClusterNode, Lease } from "../../state/model/node.ts";
import { bmcOf } from "../../state/model/settings/bmc.ts";
import type { UnknownBmcs } from "./unknown-bmcs.ts";

export type MisplacedBmcsDeps = {
  config: Config;
  directory: Directory;
  /** The contacts are the requests on the nodes' network. */
  tracker: { contacts: { of: (nodeId: undefined, addresses: readonly string[]) => Contact[] } };
  unknownBmcs: Pick<UnknownBmcs, "lastSeenOnManagement" | "hasConflict">;
  running: () => { leases: () => readonly Lease[] } | undefined;
};

export type MisplacedBmc = { node: string; mac: string; ip?: string };

export const misplacedBmcFix =
  "connect the BMC's own NIC to its network, and make the BMC use only that NIC instead of a shared one";

type Sighting = { atMs: number; isOnNodeNetwork: boolean; ip?: string | undefined };

/** Returns the BMCs that belong on another network, and whose latest DHCP request or lease is on the nodes' network. */
export function misplacedBmcs(
  nodes: readonly ClusterNode[],
  { config: { networks }, directory, tracker, unknownBmcs, running }: MisplacedBmcsDeps,
  nowMs: number,
): MisplacedBmc[] {
  const expectedElsewhere = nodes.flatMap((node) => {
    const mac = node.settings?.bmc?.mac as Mac | undefined;
    if (mac === undefined || directory.byMac(mac) !== undefined) return [];
    const address = parseIpv4(bmcOf(node, directory).address ?? "");
    return address === undefined || networkOf(address, networks) !== undefined ? [] : { node, mac };
  });
  if (expectedElsewhere.length === 0) return [];
  const leases = Map.groupBy(
    (running()?.leases() ?? []).filter(({ state, expiresAtMs }) => state === "bound" && expiresAtMs > nowMs),
    ({ mac }) => mac,
  );
  // A BMC that is still there renews its lease within this time.
  const sinceMs = nowMs - Math.max(...networks.map(({ leaseSeconds }) => leaseSeconds)) * 1000;
  return expectedElsewhere.flatMap(({ node, mac }) => {
    const sightings: Sighting[] = [
      ...tracker.contacts
        .of(undefined, [mac])
        .filter((contact) => contact.mac === mac && contact.atMs > sinceMs)
        .map(({ atMs, address }) => ({ atMs, ip: parseIpv4(address ?? ""), isOnNodeNetwork: true })),
      ...(leases.get(mac) ?? []).map(({ startedAtMs, ip }) => ({
        atMs: startedAtMs,
        ip,
        isOnNodeNetwork: networkOf(ip, networks) !== undefined,
      })),
      { atMs: unknownBmcs.lastSeenOnManagement(mac) ?? 0, isOnNodeNetwork: false },
    ];
    const { isOnNodeNetwork, ip } = sightings.reduce((one, other) => (other.atMs >= one.atMs ? other : one));
    return isOnNodeNetwork ? { node: node.name, mac, ...(ip !== undefined && { ip }) } : [];
  });
}
