import { AppError } from "../../base/lib/errors.ts";
import {
  formatIpv4Range,
  formatSubnet,
  type Ipv4,
  ipv4FromNumber,
  ipv4ToNumber,
  isHostOf,
  parseIpv4Range,
  parseSubnet,
  rangeContains,
  type Subnet,
} from "../../base/lib/ipv4.ts";
import { labNetwork } from "./addresses.ts";

/** The subnet of a lab, the address of its head, and the DHCP pool for unknown machines. */
export type LabAddresses = {
  address: string;
  prefixBits: number;
  subnet: string;
  pool: string;
  /** The addresses of the cluster file's nodes. */
  taken?: readonly Ipv4[];
};

/** Number of addresses in the DHCP pool. */
const poolSize = 50;

/** Networks from here on are too large for nodes of one wire. */
const leastBits = 16;

/**
 * Returns the default lab subnet if all node addresses fit in it. Otherwise returns the smallest subnet (/24 or
 * larger) that contains them, with the head at the first free address and the pool at the end.
 * @throws AppError("invalid")
 */
export function labAddresses(ips: readonly Ipv4[]): LabAddresses {
  const own = parseSubnet(labNetwork.subnet);
  const pool = parseIpv4Range(labNetwork.pool);
  const fits = (ip: Ipv4): boolean =>
    own !== undefined &&
    isHostOf(own, ip) &&
    ip !== labNetwork.address &&
    pool !== undefined &&
    !rangeContains(pool, ip);
  if (ips.every(fits)) {
    const { address, prefixBits, subnet } = labNetwork;
    return { address, prefixBits, subnet, pool: labNetwork.pool, taken: ips };
  }
  const subnet = commonSubnet(ips);
  const taken = new Set(ips.map((ip) => ipv4ToNumber(ip)));
  const first = ipv4ToNumber(subnet.base) + 1;
  const last = first + 2 ** (32 - subnet.bits) - 3;
  const head = numbers(first, last).find((number) => !taken.has(number));
  const free = numbers(first, last - poolSize + 1).toReversed();
  const from = free.find((number) =>
    numbers(number, number + poolSize - 1).every((each) => !taken.has(each)),
  );
  if (head === undefined || from === undefined || head >= from) {
    throw new AppError(
      "invalid",
      `${formatSubnet(subnet)} has too few free addresses for the head and a DHCP pool of ${poolSize} consecutive addresses`,
    );
  }
  return {
    address: ipv4FromNumber(head),
    prefixBits: subnet.bits,
    subnet: formatSubnet(subnet),
    pool: formatIpv4Range({ from: ipv4FromNumber(from), to: ipv4FromNumber(from + poolSize - 1) }),
    taken: ips,
  };
}

/**
 * Returns the own addresses of two heads and a witness, and one from which the host reaches the nodes. They are the highest
 * free ones, because new nodes get the lowest. @throws AppError("invalid")
 */
export function pairAddresses({
  address,
  subnet,
  pool,
  taken = [],
}: LabAddresses): Record<"pc1" | "pc2" | "witness" | "host", Ipv4> {
  const [own, range, used] = [
    parseSubnet(subnet),
    parseIpv4Range(pool),
    new Set<string>([address, ...taken]),
  ];
  const first = own === undefined ? 0 : ipv4ToNumber(own.base);
  const [pc1, pc2, witness, host] = numbers(first + 1, first + 2 ** (32 - (own?.bits ?? 32)) - 2)
    .map((number) => ipv4FromNumber(number))
    .filter((ip) => !used.has(ip) && !(range !== undefined && rangeContains(range, ip)))
    .slice(-4);
  if (pc1 && pc2 && witness && host) return { pc1, pc2, witness, host };
  throw new AppError("invalid", `${subnet} has too few free addresses for two heads and a witness`);
}

function numbers(from: number, to: number): number[] {
  return Array.from({ length: Math.max(0, to - from + 1) }, (_, at) => from + at);
}

function commonSubnet(ips: readonly Ipv4[]): Subnet {
  const [one] = ips;
  if (one === undefined) throw new AppError("internal", "cannot choose a subnet without node addresses");
  for (let bits = 24; bits >= leastBits; bits -= 1) {
    const size = 2 ** (32 - bits);
    const base = ipv4FromNumber(Math.floor(ipv4ToNumber(one) / size) * size);
    if (ips.every((ip) => isHostOf({ base, bits }, ip))) return { base, bits };
  }
  throw new AppError("invalid", "a lab has a single subnet, but the node addresses do not fit in one", {
    faults: [{ path: ["ip"], message: `no /${leastBits} subnet contains all ${ips.length} addresses` }],
  });
}
