import { type Ipv4, parseIpv4 } from "../../lib/ipv4.ts";
import type { Mac } from "../../lib/mac.ts";
import type { Directory } from "../directory.ts";
import type { ClusterNode } from "../node.ts";
import { effectiveSettings } from "./effective.ts";
import type { EffectiveSettings } from "./settings.ts";

export type Bmc = NonNullable<EffectiveSettings["bmc"]>;

/** Returns a node's `bmc` setting after inheritance, with the placeholders in `address` filled in. */
export function bmcOf(node: ClusterNode, directory: Pick<Directory, "lineage">): Bmc {
  const { bmc = {} } = effectiveSettings(node, directory);
  if (bmc.address?.includes("{") !== true) return bmc;
  const [, , ip3 = "", ip4 = ""] = node.ip.split(".");
  const address = bmc.address
    .replaceAll("{name}", node.name)
    .replaceAll("{ip3}", ip3)
    .replaceAll("{ip4}", ip4);
  return { ...bmc, address };
}

/** Returns the address that DHCP gives a node's BMC, if the node itself sets both `bmc.mac` and an IPv4 `bmc.address`. */
export function bmcReservation({
  settings,
}: Pick<ClusterNode, "settings">): { mac: Mac; ip: Ipv4 } | undefined {
  const { mac, address } = settings?.bmc ?? {};
  const ip = address === undefined ? undefined : parseIpv4(address);
  return mac === undefined || ip === undefined ? undefined : { mac: mac as Mac, ip };
}
