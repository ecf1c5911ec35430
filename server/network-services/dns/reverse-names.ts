import { type Ipv4, ipv4ToNumber, parseIpv4, type Subnet } from "../../base/lib/ipv4.ts";
import { type Ip, type Ipv6Prefix, ipv6ToBytes, parseIpv6 } from "../../base/lib/ipv6.ts";

// Names below in-addr.arpa (RFC 1035 section 3.5) and ip6.arpa (RFC 3596 section 2.5), as lists of lower-case labels.

/** A name in the reverse zone of a served network. */
export type ReverseName = {
  zone: string;
  /** `branch`: it has no records itself, but addresses lie below it. */
  position: "apex" | "branch" | "leaf";
};

const octet = /^(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)$/;
const nibble = /^[0-9a-f]$/;

/** Returns the address that a reverse name stands for, if it is complete. */
export function addressOfName(labels: readonly string[]): Ip | undefined {
  const digits = labels.slice(0, -2).toReversed();
  if (labels.at(-2) === "in-addr") return parseIpv4(digits.join("."));
  if (labels.at(-2) !== "ip6" || digits.length !== 32 || !digits.every((each) => nibble.test(each)))
    return undefined;
  return parseIpv6(digits.join("").replaceAll(/(.{4})(?=.)/g, "$1:"));
}

/** Returns the reverse zone that contains a name below `arpa`, or undefined if no served network has it. */
export function locateReverseName(
  labels: readonly string[],
  subnets: readonly Subnet[],
  prefix: Ipv6Prefix | undefined,
): ReverseName | undefined {
  const digits = labels.slice(0, -2).toReversed();
  const locate = (zoneDigits: number, allDigits: number, digit: RegExp): ReverseName => {
    const zone = labels.slice(-2 - zoneDigits).join(".");
    if (digits.length === zoneDigits) return { zone, position: "apex" };
    const isBranch = digits.length < allDigits && digits.every((each) => digit.test(each));
    return { zone, position: isBranch ? "branch" : "leaf" };
  };
  if (labels.at(-2) === "in-addr") {
    const subnet = subnets.find((each) => covers(each, digits));
    return subnet === undefined ? undefined : locate(zoneOctets(subnet), 4, octet);
  }
  if (labels.at(-2) !== "ip6" || prefix === undefined) return undefined;
  const own = Buffer.from(ipv6ToBytes(prefix.base)).toString("hex", 0, 8).split("");
  return own.every((each, at) => digits[at] === each) ? locate(own.length, 32, nibble) : undefined;
}

/** A subnet whose prefix ends within an octet has several zones. One that is smaller than a /24 has a part of a zone. */
function zoneOctets({ bits }: Subnet): number {
  return Math.min(3, Math.ceil(bits / 8));
}

function covers(subnet: Subnet, digits: readonly string[]): boolean {
  const count = subnet.bits > 24 && digits.length > 3 ? 4 : zoneOctets(subnet);
  const known = digits.slice(0, count);
  if (known.length < count || !known.every((each) => octet.test(each))) return false;
  const address = ipv4ToNumber([...known, "0", "0", "0"].slice(0, 4).join(".") as Ipv4);
  const hostBits = 32 - Math.min(subnet.bits, count * 8);
  return address >>> hostBits === ipv4ToNumber(subnet.base) >>> hostBits;
}
