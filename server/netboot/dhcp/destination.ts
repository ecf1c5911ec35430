import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { DhcpRequest } from "./client.ts";
import { broadcastFlag, noAddress } from "./packet.ts";

/**
 * The destination of a reply; server.ts maps `port` to a UDP port. If `mac` is set, the frame is sent to that MAC
 * address, because the client does not answer ARP for its new address yet.
 */
export type Destination = { address: Ipv4; port: "server" | "client"; mac?: Mac };

/** The limited broadcast address, for clients that cannot be reached by unicast. */
export const limitedBroadcast = "255.255.255.255" as Ipv4;

/**
 * Chooses the destination of a reply (RFC 2131 section 4.1). The destination is the first of these that applies:
 * - the relay that forwarded the request;
 * - for an ACK, the client's current address (`ciaddr`);
 * - the assigned address (`yiaddr`) at the client's MAC address, unless the broadcast flag is set;
 * - broadcast.
 *
 * Callers omit `yiaddr` for BOOTP clients, so that the reply is broadcast. Some of these clients need a broadcast but
 * are too old to set the broadcast flag (RFC 1542 section 3.1.1).
 */
export function replyDestination(
  type: "OFFER" | "ACK" | "NAK",
  { packet, mac }: Pick<DhcpRequest, "packet" | "mac">,
  yiaddr?: Ipv4,
): Destination {
  if (packet.giaddr !== noAddress) return { address: packet.giaddr, port: "server" };
  // An OFFER ignores `ciaddr`, because the client is still looking for an address.
  if (type === "ACK" && packet.ciaddr !== noAddress) return { address: packet.ciaddr, port: "client" };
  if (yiaddr === undefined || (packet.flags & broadcastFlag) !== 0)
    return { address: limitedBroadcast, port: "client" };
  return { address: yiaddr, port: "client", mac };
}
