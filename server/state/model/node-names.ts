import { parseIpv4 } from "../../base/lib/ipv4.ts";
import { type Ip, isLinkLocal, parseIpv6 } from "../../base/lib/ipv6.ts";
import type { Directory } from "./directory.ts";
import { type ClusterNode, isNodeName, nameClash } from "./node.ts";
import { bmcOf } from "./settings/bmc.ts";
import { effectiveSettings } from "./settings/effective.ts";
import { linksIn } from "./settings/link-addresses.ts";
import { parseLinkAddress } from "./settings/words.ts";

/** A host name without a domain, and one of its addresses. */
export type NamedAddress = { name: string; ip: Ip };

/**
 * Returns a node's host names with their addresses: first its own name, then `NODE-INTERFACE` for each static address of an interface. An
 * interface is skipped if that name is invalid or is already the name of a node.
 */
export function namedAddresses(
  node: ClusterNode,
  directory: Pick<Directory, "lineage" | "byName">,
): NamedAddress[] {
  const named: NamedAddress[] = [{ name: node.name, ip: node.ip }];
  for (const {
    name: link,
    link: { addresses = [] },
  } of linksIn(effectiveSettings(node, directory))) {
    const name = `${node.name}-${link.toLowerCase().replaceAll(/[._]/g, "-")}`;
    if (!isNodeName(name) || nameClash(name) !== undefined || directory.byName(name) !== undefined) continue;
    for (const text of addresses) {
      const ip = parseLinkAddress(text)?.ip;
      const ipv6 = parseIpv6(ip ?? "");
      if (ip !== undefined && ip !== node.ip && (ipv6 === undefined || !isLinkLocal(ipv6)))
        named.push({ name, ip });
    }
  }
  return named;
}

/** Returns `NODE-bmc` if the node's BMC has an IP address. The address of a site's own power program may be that of a shared PDU. */
export function bmcNamedAddress(
  node: ClusterNode,
  directory: Pick<Directory, "lineage">,
): NamedAddress | undefined {
  const { driver, address = "" } = bmcOf(node, directory);
  if (driver !== "ipmi" && driver !== "redfish") return undefined;
  const [name, ip] = [`${node.name}-bmc`, parseIpv4(address) ?? parseIpv6(address)];
  // Simulated BMCs listen on the head's loopback address, whose name must stay `localhost`.
  if (ip === undefined || /^(?:127\.|::1$)/.test(ip) || !isNodeName(name)) return undefined;
  return { name, ip };
}
