import { bmcAccountName, type BmcNetwork, type BmcTask } from "../../../common/tasks.ts";
import {
  formatIpv4Range,
  formatSubnet,
  type Ipv4,
  isHostOf,
  netmaskOf,
  parseIpv4,
  rangeContains,
  subnetOf,
} from "../../base/lib/ipv4.ts";
import type { Config } from "../../state/config/config.ts";
import { networkOf } from "../../state/model/network.ts";
import type { Bmc } from "../../state/model/settings/bmc.ts";

/** A plan holds the settings that a node gives its BMC, apart from the password. */
export type BmcPlan = BmcNetwork & Pick<BmcTask, "enablesIpmi"> & { address: Ipv4 };

type Site = Pick<Config, "networks" | "management">;

/** Returns the plan for a node's `bmc` setting, or why it must not be carried out. `ownerOf` names the other user of an address. */
export function planBmc(
  bmc: Bmc,
  site: Site,
  ownerOf: (address: Ipv4) => string | undefined,
): BmcPlan | string {
  const { driver, vlan, channel, prefixLength } = bmc;
  const address = parseIpv4(bmc.address ?? "");
  if (driver === "wol" || driver === "command")
    return `bmc.configure does not work with bmc.driver=${driver}`;
  if (address === undefined)
    return "bmc.configure needs an IPv4 address in bmc.address, such as 10.16.1.{ip4}";
  if (bmc.user === bmcAccountName && bmc.password !== undefined)
    return `the setup would replace the password of bmc.user=${bmcAccountName}; remove that setting, or bmc.configure`;
  const { management } = site;
  const own = management && { ...management, pools: management.pool ?? [] };
  const network = networkOf(address, own ? [own, ...site.networks] : site.networks);
  const subnet = prefixLength === undefined ? network?.subnet : subnetOf(address, prefixLength);
  if (subnet === undefined) return `${address} is in no network of the head; set bmc.prefixLength`;
  if (!isHostOf(subnet, address)) return `${address} is not a host address in ${formatSubnet(subnet)}`;
  const gateway = parseIpv4(bmc.gateway ?? "") ?? network?.router;
  if (gateway !== undefined && !isHostOf(subnet, gateway))
    return `the gateway ${gateway} is not in ${formatSubnet(subnet)}`;
  const pool = network?.pools.find((range) => rangeContains(range, address));
  if (pool !== undefined) return `${address} is in the DHCP pool ${formatIpv4Range(pool)}`;
  const owner = ownerOf(address) ?? (address === gateway ? "the gateway" : undefined);
  if (owner !== undefined) return `${address} is the address of ${owner}`;
  return {
    address,
    netmask: netmaskOf(subnet),
    ...(gateway !== undefined && { gateway }),
    ...(vlan !== undefined && { vlan }),
    ...(channel !== undefined && { channel }),
    // A site that uses Redfish may have turned IPMI over LAN off on purpose.
    enablesIpmi: driver === "ipmi",
  };
}
