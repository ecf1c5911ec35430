import ipaddr from "ipaddr.js";
import { type Ipv4, parseIpv4 } from "./ipv4.ts";

/** An IPv6 address in the one form of RFC 5952: lower case, the longest run of zeros as `::`. */
export type Ipv6 = string & { readonly __brand: "Ipv6" };

/** An address of either family. */
export type Ip = Ipv4 | Ipv6;

/** A network of 64 bits, the size every link has (RFC 4291 section 2.5.1), by its lowest address. */
export type Ipv6Prefix = { base: Ipv6; bits: 64 };

/** Returns undefined if the text is not an IPv6 address. It may end with an IPv4 address, but not with a zone such as `%eth0`. */
export function parseIpv6(text: string): Ipv6 | undefined {
  // The library also accepts zones, groups of more than four digits and loose IPv4 addresses, and reads `::1.2.3.4` as `::ffff:1.2.3.4`.
  const [, groups, ipv4] = /^((?:[\da-f]{0,4}:){2,8})(?:[\da-f]{0,4}|([\d.]+))$/i.exec(text) ?? [];
  if (groups === undefined || (ipv4 !== undefined && parseIpv4(ipv4) === undefined)) return undefined;
  const plain = groups === "::" ? `0${text}` : text;
  return ipaddr.IPv6.isValid(plain) ? (ipaddr.IPv6.parse(plain).toString() as Ipv6) : undefined;
}

/** Returns the 16 bytes of the address. */
export function ipv6ToBytes(ip: Ipv6): Uint8Array {
  return Uint8Array.from(ipaddr.IPv6.parse(ip).toByteArray());
}

export function ipv6FromBytes(bytes: Uint8Array): Ipv6 {
  return new ipaddr.IPv6(Array.from({ length: 16 }, (_, at) => bytes[at] ?? 0)).toString() as Ipv6;
}

/** The network of 64 bits that an address is in. */
export function prefixOf(ip: Ipv6): Ipv6Prefix {
  const bytes = ipv6ToBytes(ip);
  return { base: ipv6FromBytes(bytes.fill(0, 8)), bits: 64 };
}

/** True for `fe80::/10`: an address that means something on one link only (RFC 4291 section 2.5.6). */
export function isLinkLocal(ip: Ipv6): boolean {
  const [first = 0, second = 0] = ipv6ToBytes(ip);
  return first === 0xfe && (second & 0xc0) === 0x80;
}
