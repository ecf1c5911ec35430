import { type Ipv4, isIpv4 } from "../../base/lib/ipv4.ts";
import type { Ip } from "../../base/lib/ipv6.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Directory } from "./directory.ts";
import type { ClusterNode } from "./node.ts";
import { effectiveSettings } from "./settings/effective.ts";
import { linksIn } from "./settings/link-addresses.ts";
import { parseLinkAddress } from "./settings/words.ts";

/** The addresses that the head has seen a node use. They can differ from the inventory. */
export type SeenAddresses = {
  /** The addresses that DHCP or DHCPv6 has assigned since `bootedAtMs`, newest first. */
  assigned: readonly { address: Ip; mac: Mac }[];
  /** The addresses that the initrd or the running system uses, newest first. */
  active: readonly Ipv4[];
  /** When the node last exchanged its boot token for a credential, which happens once per boot. */
  bootedAtMs?: number;
};

/** Returns a node's inventory address and the static IPv4 addresses of its network settings. */
export function configuredAddresses(node: ClusterNode, directory: Directory): Ipv4[] {
  return [node.ip, ...staticAddresses(node, directory).filter((address) => isIpv4(address))];
}

/** Returns the IPv4 and IPv6 addresses in a node's network settings. */
export function staticAddresses(node: ClusterNode, directory: Directory): Ip[] {
  return linksIn(effectiveSettings(node, directory)).flatMap(({ link: { addresses = [] } }) =>
    addresses.flatMap((text) => parseLinkAddress(text)?.ip ?? []),
  );
}
