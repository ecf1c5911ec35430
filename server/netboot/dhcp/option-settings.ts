import { formatSubnet, type Ipv4 } from "../../base/lib/ipv4.ts";
import type { Directory } from "../../state/model/directory.ts";
import { type Network, networkOf } from "../../state/model/network.ts";
import type { ClusterNode, DhcpOption } from "../../state/model/node.ts";
import { option, readOption } from "../../state/dhcp-options/option-table.ts";
import { noAddress } from "./packet.ts";
import type { DhcpSite } from "./site.ts";

/**
 * The value of a configured option. `from` names the level at which the option was configured: `node`, `group compute`,
 * `network 10.0.2.0/24` or `site`.
 */
export type Setting = { value: Uint8Array; from: string };

/** The options that are configured for a client, by code. */
export type Settings = ReadonlyMap<number, Setting>;

const nothing: Settings = new Map();

/**
 * Returns the configured options for a node or an unknown machine. Precedence: the node, its groups in inheritance
 * order, the subnet, the site.
 */
export function configuredOptions(
  node: ClusterNode | undefined,
  network: Network,
  site: Pick<DhcpSite, "options">,
  directory: Pick<Directory, "lineage">,
): Settings {
  let settings: Map<number, Setting> | undefined;
  const layer = (options: readonly DhcpOption[] | undefined, from: () => string): void => {
    if (options === undefined || options.length === 0) return;
    settings ??= new Map();
    for (const { code, value } of options) {
      if (!settings.has(code)) settings.set(code, { value, from: from() });
    }
  };
  if (node !== undefined) {
    layer(node.options, () => "node");
    for (const { group, from } of directory.lineage(node.groups)) layer(group.options, () => from);
  }
  layer(network.options, () => `network ${formatSubnet(network.subnet)}`);
  layer(site.options, () => "site");
  return settings ?? nothing;
}

/**
 * Returns the DNS servers and search domains that DHCP sends to a node, so that the same values can be written to the
 * node's resolv.conf.
 */
export function resolverOf(
  node: ClusterNode,
  site: Pick<DhcpSite, "networks" | "options">,
  directory: Pick<Directory, "lineage">,
): { dns: readonly Ipv4[]; search: readonly string[] } {
  const network = networkOf(node.ip, site.networks);
  if (network === undefined) return { dns: [], search: [] };
  const settings = configuredOptions(node, network, site, directory);
  const [dns, domain, domains] = [option.dns, option.domain, option.domainSearch].map(
    ({ code }) => settings.get(code)?.value,
  );
  const search =
    domains === undefined
      ? [domain === undefined ? network.domain : option.domain.value.decode(domain)]
      : option.domainSearch.value.decode(domains);
  return {
    dns: dns === undefined ? network.dns : option.dns.value.decode(dns),
    // Clients also accept several domains in option 15, separated by spaces.
    search: search.flatMap((names) => names.split(/\s+/)).filter((name) => name !== ""),
  };
}

/** Returns the NTP servers that DHCP sends to a node. */
export function ntpServersOf(
  node: ClusterNode,
  site: Pick<DhcpSite, "networks" | "options">,
  directory: Pick<Directory, "lineage">,
): readonly Ipv4[] {
  const network = networkOf(node.ip, site.networks) ?? site.networks[0];
  const value = configuredOptions(node, network, site, directory).get(option.ntpServers.code)?.value;
  return value === undefined ? [] : option.ntpServers.value.decode(value);
}

/**
 * Overrides a reply's options with the configured ones. Configured renewal and rebinding times are ignored if they are
 * inconsistent with the lease time.
 */
export function withSettings(
  options: ReadonlyMap<number, Uint8Array>,
  settings: Settings,
): ReadonlyMap<number, Uint8Array> {
  if (settings === nothing) return options;
  const merged = new Map(options);
  for (const [code, { value }] of settings) merged.set(code, value);
  keepTimesInOrder(merged, options);
  repeatRouter(merged);
  return merged;
}

/**
 * Restores the default renewal and rebinding times unless renewal < rebinding < lease time (RFC 2131 section 4.4.5). A
 * reply to INFORM has no lease time, so the renewal and rebinding times are removed from that reply.
 */
function keepTimesInOrder(merged: Map<number, Uint8Array>, before: ReadonlyMap<number, Uint8Array>): void {
  const times = [option.renewSeconds, option.rebindSeconds];
  const [renew = 0, rebind = 0, lease = 0] = [...times, option.leaseSeconds].map(
    (row) => readOption(merged, row) ?? 0,
  );
  if (renew > 0 && renew < rebind && rebind < lease) return;
  for (const { code } of times) {
    const value = before.get(code);
    if (value === undefined) merged.delete(code);
    else merged.set(code, value);
  }
}

/**
 * Adds the default route to the classless static routes, because a client that accepts these routes ignores the router
 * option (RFC 3442).
 */
function repeatRouter(merged: Map<number, Uint8Array>): void {
  const routes = readOption(merged, option.classlessRoutes);
  const router = readOption(merged, option.routers)?.[0];
  if (routes === undefined || router === undefined || routes.some(({ bits }) => bits === 0)) return;
  merged.set(
    option.classlessRoutes.code,
    option.classlessRoutes.value.encode([{ base: noAddress, bits: 0, router }, ...routes]),
  );
}
