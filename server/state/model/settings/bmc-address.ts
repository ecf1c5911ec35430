import { type Ipv4, parseIpv4 } from "../../../base/lib/ipv4.ts";
import { parseIpv6 } from "../../../base/lib/ipv6.ts";

/** The network address of a BMC. `host` is normalized, so that different spellings of one address or name are equal. */
type BmcAddress = { host: string; port: number | undefined; isUrl: boolean };

const addressPattern =
  /^(?<scheme>https:\/\/)?(?:\[(?<ipv6>[\da-f:.]+)\]|(?<name>[a-z\d][\w.-]{0,252}))(?::(?<port>\d{1,5}))?(?:\/(?:redfish(?:\/v1)?\/?)?)?$/i;

/** Other text that is accepted as an address, because release 6fbfaa9 accepted it and a custom power program may rely on it. */
const freeFormPattern = /^[a-z\d:][\w.:-]{0,252}$/i;

/** Reads `HOST`, `HOST:PORT` or `https://HOST:PORT/redfish/v1`. Returns undefined if the text is none of these. */
export function parseBmcAddress(text: string): BmcAddress | undefined {
  const groups = addressPattern.exec(isIpv6(text) ? `[${text}]` : text)?.groups;
  const { scheme, ipv6, name = "", port: digits } = groups ?? {};
  const port = digits === undefined ? undefined : Number(digits);
  if (groups === undefined || port === 0 || (port ?? 0) > 65_535 || (ipv6 !== undefined && !isIpv6(ipv6)))
    return freeFormPattern.test(text)
      ? { host: text.toLowerCase(), port: undefined, isUrl: false }
      : undefined;
  return { host: canonicalHost(ipv6 === undefined ? name : `[${ipv6}]`), port, isUrl: scheme !== undefined };
}

/** A sequence of addresses. Each has the text `before` and `after` its IPv4 address, such as a scheme and a port. */
type CountedAddress = { before: string; first: Ipv4; after: string };

/** Reads a sequence of addresses, such as `10.16.1.11+` or `https://10.16.1.11+:8443`. Returns undefined for other text. */
export function countedBmcAddress(text: string): CountedAddress | undefined {
  const [, before = "", start = "", after = ""] = /^(https:\/\/)?([\d.]+)\+([:/].*)?$/i.exec(text) ?? [];
  const first = parseIpv4(start);
  if (first === undefined) return undefined;
  return parseBmcAddress(`${before}${first}${after}`)?.host === first ? { before, first, after } : undefined;
}

/** Returns `HOST:PORT` as in a URL. */
export function endpointOf(host: string, port: number): string {
  return `${isIpv6(host) ? `[${host}]` : host}:${port}`;
}

/** Returns the ID of a Redfish system: `1` for both `1` and `/redfish/v1/Systems/1`. */
export function systemId(pathOrId: string): string {
  return pathOrId.replace(/\/$/, "").split("/").at(-1) ?? "";
}

/** Normalizes a host name or address. It uses the URL parser, which reads numbers like the resolver: `10.0.9.011` is 10.0.9.9. */
function canonicalHost(text: string): string {
  const host = (URL.parse(`https://${text}`)?.hostname ?? text.toLowerCase()).replaceAll(/^\[|[\].]$/g, "");
  const [, high, low = ""] = /^::ffff:(\w+):(\w+)$/.exec(host) ?? [];
  return high === undefined ? host : canonicalHost(`0x${high}${low.padStart(4, "0")}`);
}

function isIpv6(text: string): boolean {
  return parseIpv6(text) !== undefined;
}
