import {
  formatSubnet,
  type Ipv4,
  ipv4FromNumber,
  ipv4ToNumber,
  isHostOf,
  isIpv4,
  subnetContains,
} from "../../../base/lib/ipv4.ts";
import { ipv6ToBytes } from "../../../base/lib/ipv6.ts";
import { linksIn } from "../../model/settings/link-addresses.ts";
import type { EffectiveSettings, LinkAddressing } from "../../model/settings/settings.ts";
import {
  type LinkAddress,
  parseGateway,
  parseLinkAddress,
  parseRouteTarget,
} from "../../model/settings/words.ts";
import { entriesOf, repeated, type Report } from "./report.ts";

/** An address that is said, and where. */
export type SaidAddress = LinkAddress & { text: string; path: readonly string[] };

const kept = new WeakMap<EffectiveSettings, readonly SaidAddress[]>();

/** The addresses that settings say, without any check; kept for as long as there are these settings, since every change looks at those of all nodes. */
export function saidAddresses(settings: EffectiveSettings): readonly SaidAddress[] {
  let said = kept.get(settings);
  if (said === undefined) {
    said = addressedLinks(settings).flatMap(({ path, link }) => saidOf(path, link));
    kept.set(settings, said);
  }
  return said;
}

function saidOf(path: readonly string[], { addresses = [] }: LinkAddressing): SaidAddress[] {
  return addresses.flatMap((text) => {
    const address = parseLinkAddress(text);
    return address === undefined ? [] : [{ ...address, text, path: [...path, "addresses"] }];
  });
}

/** The links that may have addresses, each with its place. */
function addressedLinks(settings: EffectiveSettings): { path: readonly string[]; link: LinkAddressing }[] {
  return linksIn(settings).map(({ section, name, link }) => ({ path: [section, name], link }));
}

/** Validates addresses, routes and MTUs, without regard to the head's networks. */
export function checkAddresses(settings: EffectiveSettings, report: Report): void {
  for (const { path, link } of addressedLinks(settings)) checkLink(path, link, report);
  const all = saidAddresses(settings);
  for (const ip of repeated(all.map((address) => address.ip))) {
    const [first, ...others] = all.filter((address) => address.ip === ip);
    for (const other of others) report(other.path, `${ip} is already assigned to ${first?.path[1]}`);
  }
  checkMtus(settings, report);
}

/** A bridge takes an MTU that its ports do not carry, and drops what is too large for them. A VLAN does not take it. */
function checkMtus({ interfaces, bonds, vlans, bridges }: EffectiveSettings, report: Report): void {
  const layers = [
    ...entriesOf(vlans).map(([name, { parent, mtu }]) => ({
      path: ["vlans", name, "mtu"],
      mtu,
      below: parent === undefined ? [] : [parent],
    })),
    ...entriesOf(bridges).map(([name, { ports = [], mtu }]) => ({
      path: ["bridges", name, "mtu"],
      mtu,
      below: ports,
    })),
  ];
  for (const { path, mtu = 0, below } of layers) {
    for (const link of below) {
      const vlan = vlans?.[link];
      const parent = vlan?.parent ?? link;
      const own = vlan?.mtu ?? (interfaces?.[parent] ?? bonds?.[parent] ?? bridges?.[parent])?.mtu;
      const most = own ?? 1500;
      if (mtu > most) report(path, `${mtu} exceeds the MTU of ${link} (${most})`);
    }
  }
}

function checkLink(path: readonly string[], link: LinkAddressing, report: Report): void {
  const { addresses, routes = [] } = link;
  const at = [...path, "addresses"];
  const said = saidOf(path, link);
  if (addresses?.includes("none") === true && addresses.length > 1)
    report(at, "none cannot be combined with other addresses");
  for (const text of repeated(addresses ?? [])) report(at, `lists ${text} twice`);
  for (const { ip, bits, text } of said) {
    const error = isIpv4(ip)
      ? hostError(ip, bits)
      : ipv6ToBytes(ip)[0] === 0xff
        ? "is a multicast address"
        : undefined;
    if (error !== undefined) report(at, `${text} ${error}`);
  }
  if (routes.length > 0 && addresses !== undefined && said.length === 0 && !addresses.includes("dhcp"))
    report([...path, "routes"], "routes require an address on this interface");
  for (const { to, via } of routes) {
    const error = routeError(to, via, said, addresses === undefined || addresses.includes("dhcp"));
    if (error !== undefined) report([...path, "routes"], error);
  }
}

/** What keeps an address from being a machine's on a network of so many bits (RFC 1122 section 3.2.1.3; of 31 bits both are, RFC 3021). */
function hostError(ip: Ipv4, bits: number): string | undefined {
  const value = ipv4ToNumber(ip);
  const first = value >>> 24;
  if (first === 0 || first === 127 || first >= 224) return "is a reserved, loopback or multicast address";
  if (bits >= 31) return undefined;
  const base = ipv4FromNumber(value - (value % 2 ** (32 - bits)));
  const subnet = { base, bits };
  return isHostOf(subnet, ip) ? undefined : `is the network or broadcast address of ${formatSubnet(subnet)}`;
}

function routeError(
  to: string,
  via: string | undefined,
  said: readonly SaidAddress[],
  hasMore: boolean,
): string | undefined {
  const gateway = via === undefined ? undefined : parseGateway(via);
  const target = parseRouteTarget(to);
  if (gateway === undefined || target === undefined) return undefined;
  if (target !== "default" && isIpv4(target.ip) !== isIpv4(gateway))
    return `${to} and ${via} must both be IPv4 or both be IPv6`;
  if (!isIpv4(gateway) || hasMore) return undefined;
  const own = said.filter(({ ip }) => isIpv4(ip));
  if (own.some((address) => address.ip === gateway))
    return `the gateway ${via} is this interface's own address`;
  return own.some((address) => contains(address, gateway))
    ? undefined
    : `the gateway ${via} is outside this interface's networks: ${own.map(({ text }) => text).join(", ") || "none"}`;
}

/** Whether an address lies in the network of another. */
export function contains({ ip, bits }: LinkAddress, other: Ipv4): boolean {
  if (!isIpv4(ip)) return false;
  const value = ipv4ToNumber(ip);
  return subnetContains({ base: ipv4FromNumber(value - (value % 2 ** (32 - bits))), bits }, other);
}
