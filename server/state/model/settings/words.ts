import { parseSize, parseSizeRange } from "../../../../common/sizes.ts";
import { type Ipv4, ipv4ToNumber, parseIpv4 } from "../../../base/lib/ipv4.ts";
import { type Ip, parseIpv6 } from "../../../base/lib/ipv6.ts";
import { lengthError } from "../../../base/lib/limits.ts";

/** The address of an interface with its prefix length, such as `10.2.0.1/24`. */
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

/** Returns the start of an address sequence, which is written `10.2.0.1/24+` or `10.2.0.1+/24`. Returns undefined for other text. */
export function countedAddress(text: string): string | undefined {
  return /^[^+]+\+(?:\/\d+)?$/.test(text) ? text.replace("+", "") : undefined;
}

/** Splits an InfiniBand partition name, such as `ib0.8001`. The key must be above 8000 (hex), because the kernel sets its high bit. */
export function parsePartitionName(name: string): { parent: string; key: string } | undefined {
  const [, parent, key] = /^([^.]+)\.(?!8000)([89a-f][0-9a-f]{3})$/.exec(name) ?? [];
  return parent === undefined || key === undefined ? undefined : { parent, key: `0x${key}` };
}

/** Parses the destination of a route: `default` or a network. An IPv4 network must have no host bits set. */
export function parseRouteTarget(text: string): LinkAddress | "default" | undefined {
  if (text === "default") return "default";
  const target = parseLinkAddress(text);
  if (target === undefined || target.ip.includes(":")) return target;
  return ipv4ToNumber(target.ip as Ipv4) % 2 ** (32 - target.bits) === 0 ? target : undefined;
}

export function parseGateway(text: string): Ip | undefined {
  return parseIpv4(text) ?? parseIpv6(text);
}

/** Returns why an interface name is invalid in Linux (dev_valid_name() in net/core/dev.c) or in /proc/sys paths, or undefined. */
export function linkNameError(name: string): string | undefined {
  if (name.length > 15)
    return `${JSON.stringify(name)} has ${name.length} characters; Linux allows at most 15 in an interface name`;
  if (!/^[A-Za-z][A-Za-z0-9_.-]*$/.test(name))
    return `${JSON.stringify(name)} is not a valid interface name: start with a letter, then use letters, digits, dots, underscores or hyphens`;
  if (name === "lo" || name === "all" || name === "default")
    return `the interface name ${name} is reserved by Linux`;
  return undefined;
}

/** A NIC by its card and its number on that card. */
export type NicPosition = { card: string; port: number };

/** Reads `onboard/2` and `znyx/1-4`. Returns undefined for other text, such as the name of an interface. */
export function parseNicPositions(text: string): NicPosition[] | undefined {
  const [, card, from, to = from] =
    /^(onboard|znyx(?:[2-9]|[1-9]\d)?)\/([1-9]\d?)(?:-([1-9]\d?))?$/.exec(text) ?? [];
  const [first, last] = [Number(from), Number(to)];
  if (card === undefined || last < first || last > 64) return undefined;
  return Array.from({ length: last - first + 1 }, (_, index) => ({ card, port: first + index }));
}

/** Returns why a text is neither the name of an interface nor the position of NICs, or undefined. */
export function linkReferenceError(text: string): string | undefined {
  if (!text.includes("/")) return linkNameError(text);
  if (parseNicPositions(text) !== undefined) return undefined;
  return `${JSON.stringify(text)} is not the position of a NIC, such as onboard/2, znyx/1-4 or znyx2/1`;
}

export function isSize(text: string): boolean {
  return parseSize(text) !== undefined;
}

/** Returns true for a size such as `18GB`, or an ascending range such as `17GB-19GB`. */
export function isSizeRange(text: string): boolean {
  return parseSizeRange(text) !== undefined;
}

/** Returns true for a normalized absolute path: one without `.`, `..`, empty components or control characters. */
export function isCleanPath(path: string): boolean {
  if (pathLengthError(path) !== undefined || /\p{Cc}/u.test(path)) return false;
  const [root, ...names] = path.split("/");
  return root === "" && names.every((part) => part !== "" && part !== "." && part !== "..");
}

/** Returns the error for a path that is too long, or that has a component which is too long for Linux. */
export function pathLengthError(path: string): string | undefined {
  const ofComponent = path.split("/").flatMap((part) => lengthError(part, 255) ?? []);
  return lengthError(path, 1024) ?? (ofComponent[0] && `a component of the path ${ofComponent[0]}`);
}
