import { createHash } from "node:crypto";
import { type Ipv6, type Ipv6Prefix, ipv6FromBytes, ipv6ToBytes } from "../../base/lib/ipv6.ts";
import { macToBytes } from "../../base/lib/mac.ts";
import type { Request6 } from "./client.ts";

/** Which of a port's addresses; one that somebody else uses is passed over for the next. */
const candidates = 4;

/**
 * A port's address: the network, a number from 1 on, and its MAC. 64 bits have room for every MAC there is, so nothing is
 * leased and nothing can be lost or given twice; firmware, iPXE and the system of one machine get the same one. A port
 * that shows no MAC is taken by a digest, which lies elsewhere: of its DUID, which all ports of a machine have in common and
 * machines made from one image too, and of its own link-local address.
 */
export function addressFor(
  prefix: Ipv6Prefix,
  { portMac, duid, peer }: Pick<Request6, "portMac" | "duid" | "peer">,
  isFree: (ip: Ipv6) => boolean,
): Ipv6 | undefined {
  const bytes = ipv6ToBytes(prefix.base);
  const place = portMac === undefined ? 0x8000 : 0;
  bytes.set(portMac === undefined ? digest(duid, peer) : macToBytes(portMac), 10);
  for (let number = 1; number <= candidates; number += 1) {
    bytes[8] = (place + number) >> 8;
    bytes[9] = (place + number) & 0xff;
    const ip = ipv6FromBytes(bytes);
    if (isFree(ip)) return ip;
  }
  return undefined;
}

function digest(duid: Uint8Array | undefined, peer: Ipv6): Uint8Array {
  return createHash("sha256")
    .update(duid ?? "")
    .update(ipv6ToBytes(peer))
    .digest()
    .subarray(0, 6);
}
