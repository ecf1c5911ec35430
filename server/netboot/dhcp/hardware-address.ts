import { hash } from "node:crypto";
import { type Mac, macFromBytes } from "../../base/lib/mac.ts";
import { chaddrAt, type DhcpPacket, ethernet } from "./packet.ts";

/** The hardware type of InfiniBand (RFC 4390 section 2.1). */
const infiniband = 32;

/** Lengths of the InfiniBand client identifiers that end in the port's GUID. A port's firmware and system use different ones. */
const guidIdentifierBytes: ReadonlySet<number> = new Set([9, 20, 21]);
const guidBytes = 8;

/** Returns the client's MAC address. IEEE 802 clients send another `htype`, and some Ethernet clients a wrong `hlen`. */
export function macOfPacket({ htype, hlen, chaddr }: DhcpPacket): Mac | undefined {
  return hasMacField({ htype, hlen }) ? macFromBytes(chaddr) : undefined;
}

export function hasMacField({ htype, hlen }: Pick<DhcpPacket, "htype" | "hlen">): boolean {
  return hlen === 6 || (hlen > 6 && htype === ethernet);
}

/**
 * Returns a stable, locally administered MAC address for a client that has none, such as an InfiniBand port. It is the
 * key of the client's leases and events, and is never used on the network.
 */
export function substituteMac(
  { htype, hlen, chaddr }: DhcpPacket,
  clientId: Uint8Array | undefined,
): Mac | undefined {
  if (clientId?.length === 7 && clientId[0] === ethernet) return macFromBytes(clientId.subarray(1));
  const source = clientId ?? (hasMacField({ htype, hlen }) ? undefined : chaddr.subarray(0, hlen));
  if (source === undefined || source.every((byte) => byte === 0)) return undefined;
  const hasGuid = htype === infiniband && guidIdentifierBytes.has(source.length);
  const digest = hash("sha256", hasGuid ? source.subarray(-guidBytes) : source, "buffer");
  digest[0] = ((digest[0] ?? 0) & 0xfc) | 0x02;
  return macFromBytes(digest);
}

/** Returns the MAC address in a datagram that is not decoded. */
export function macOfDatagram(bytes: Uint8Array): Mac | undefined {
  return bytes.length < chaddrAt + 6 ? undefined : macFromBytes(bytes.subarray(chaddrAt, chaddrAt + 6));
}
