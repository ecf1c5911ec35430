import { parseSize, parseSizeRange } from "../../../common/sizes.ts";
import { type Ipv4, ipv4ToNumber, parseIpv4 } from "../../lib/ipv4.ts";
import { type Ip, parseIpv6 } from "../../lib/ipv6.ts";

/** An address of a link with its prefix, as `10.2.0.1/24`. */
export type LinkAddress = { ip: Ip; bits: number };

/** Reads `10.2.0.1/24` and `fd77::1/64`. */
export function parseLinkAddress(text: string): LinkAddress | undefined {
  const [, address = "", bitsText = ""] = /^([^/]+)\/(\d{1,3})$/.exec(text) ?? [];
  const bits = Number(bitsText);
  const ip = parseIpv4(address);
  if (ip !== undefined) return bits >= 1 && bits <= 32 ? { ip, bits } : undefined;
  const ip6 = parseIpv6(address);
  return ip6 !== undefined && bits >= 1 && bits <= 128 ? { ip: ip6, bits } : undefined;
}

/** Returns the first address of one that counts up over a range, written `10.2.0.1/24+` or `10.2.0.1+/24`. */
export function countedAddress(text: string): string | undefined {
  return /^[^+]+\+(?:\/\d+)?$/.test(text) ? text.replace("+", "") : undefined;
}

/** Splits the name of an InfiniBand partition, such as `ib0.8001`. The kernel always sets the key's high bit. */
export function parsePartitionName(name: string): { parent: string; key: string } | undefined {
  const [, parent, key] = /^([^.]+)\.(?!8000)([89a-f][0-9a-f]{3})$/.exec(name) ?? [];
  return parent === undefined || key === undefined ? undefined : { parent, key: `0x${key}` };
}

/** Reads where a route leads: `default`, or a network by its lowest address. */
export function parseRouteTarget(text: string): LinkAddress | "default" | undefined {
  if (text === "default") return "default";
  const target = parseLinkAddress(text);
  if (target === undefined || target.ip.includes(":")) return target;
  return ipv4ToNumber(target.ip as Ipv4) % 2 ** (32 - target.bits) === 0 ? target : undefined;
}

export function parseGateway(text: string): Ip | undefined {
  return parseIpv4(text) ?? parseIpv6(text);
}

/** What is wrong with the name of a network interface in Linux (dev_valid_name() in net/core/dev.c), or would be with its files below /proc/sys. */
export function linkNameFault(name: string): string | undefined {
  if (name.length > 15)
    return `${JSON.stringify(name)} has ${name.length} characters; Linux allows at most 15 in an interface name`;
  if (!/^[A-Za-z][A-Za-z0-9_.-]*$/.test(name))
    return `${JSON.stringify(name)} is not a valid interface name: start with a letter, then use letters, digits, dots, underscores or hyphens`;
  if (name === "lo" || name === "all" || name === "default")
    return `the interface name ${name} is reserved by Linux`;
  return undefined;
}

export function isSize(text: string): boolean {
  return parseSize(text) !== undefined;
}

/** True for `18GB`, and `17GB-19GB` the right way round. */
export function isSizeRange(text: string): boolean {
  return parseSizeRange(text) !== undefined;
}

/** An absolute path of which every name is what it says. */
export function isCleanPath(path: string): boolean {
  if (path.length > 1024 || /\p{Cc}/u.test(path)) return false;
  const [root, ...names] = path.split("/");
  return (
    root === "" && names.every((part) => part !== "" && part !== "." && part !== ".." && part.length <= 255)
  );
}
