import { type Ipv4, broadcastOf, netmaskOf, parseIpv4 } from "../../base/lib/ipv4.ts";
import type { Network } from "../../state/model/network.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { bootOffer, type BootFields, bootFields } from "./boot-offer.ts";
import type { DhcpRequest } from "./client.ts";
import { type Settings, withSettings } from "./option-settings.ts";
import { option, optionOf } from "../../state/dhcp-options/option-table.ts";
import { withIpxeRetries } from "./ipxe-retries.ts";
import { type DhcpPacket, bootReply, broadcastFlag, fileBytes, noAddress } from "./packet.ts";
import type { DhcpSite } from "./site.ts";

type Options = (readonly [number, Uint8Array])[];

/** The address and options that a client gets, and the subnet that contains the address. */
export type Grant = { ip: Ipv4; network: Network; node: ClusterNode | undefined; settings: Settings };

/**
 * Builds an OFFER, or the ACK for a REQUEST. All options are sent, even those that the client did not request in option
 * 55. There are only a few options, and the preview (preview.ts) can then show a node's options without knowing its
 * request.
 */
export function leaseReply(
  type: "OFFER" | "ACK",
  request: DhcpRequest,
  grant: Grant,
  site: DhcpSite,
): DhcpPacket {
  const { ip, node } = grant;
  const boot = bootFields(bootOffer(request, node, site), site);
  const options = mergeOptions(
    commonOptions(type, request, site),
    leaseTimes(grant.network),
    networkOptions(grant),
    boot.options,
  );
  const reply = replyHeader(request.packet);
  // An ACK echoes the request's `ciaddr`, but an OFFER does not (RFC 2131 table 3).
  if (type === "ACK") reply.ciaddr = request.packet.ciaddr;
  reply.yiaddr = ip;
  setBootHeader(reply, boot, grant.settings);
  reply.options = withSettings(options, grant.settings);
  return type === "ACK" ? withIpxeRetries(reply, request, node, site) : reply;
}

/** Builds the reply to an INFORM, which has options but no address or lease times (RFC 2131 section 4.3.5). */
export function informReply(request: DhcpRequest, grant: Omit<Grant, "ip">, site: DhcpSite): DhcpPacket {
  const { node } = grant;
  const boot = bootFields(bootOffer(request, node, site), site);
  const options = mergeOptions(commonOptions("ACK", request, site), networkOptions(grant), boot.options);
  const reply = replyHeader(request.packet);
  reply.ciaddr = request.packet.ciaddr;
  setBootHeader(reply, boot, grant.settings);
  reply.options = withSettings(options, grant.settings);
  return reply;
}

/**
 * Sets the header fields `file` and `siaddr`. If options 67 (boot file) and 66 (TFTP server) are configured, the fields
 * get the same values, because firmware may read either the fields or the options.
 */
export function setBootHeader(
  reply: DhcpPacket,
  boot: Pick<BootFields, "siaddr" | "file">,
  settings: Settings,
): void {
  const configuredText = (code: number): string | undefined => {
    const value = settings.get(code)?.value;
    return value === undefined ? undefined : option.bootFile.value.decode(value);
  };
  const file = configuredText(option.bootFile.code) ?? boot.file;
  const server = configuredText(option.tftpServer.code);
  reply.siaddr = (server === undefined ? undefined : parseIpv4(server)) ?? boot.siaddr;
  reply.file = file.length < fileBytes ? file : "";
}

/**
 * Builds a NAK that contains `message`. If the request came through a relay, the broadcast flag is set, so that the
 * relay broadcasts the NAK to the client (RFC 2131 section 4.3.2).
 */
export function nakReply(request: DhcpRequest, message: string, site: DhcpSite): DhcpPacket {
  const header = replyHeader(request.packet);
  return {
    ...header,
    flags: header.giaddr === noAddress ? header.flags : header.flags | broadcastFlag,
    options: mergeOptions(commonOptions("NAK", request, site), [optionOf(option.message, message)]),
  };
}

/** Merges lists of options. If a code occurs twice, the later value is used. */
function mergeOptions(...parts: readonly Options[]): Map<number, Uint8Array> {
  const options = new Map<number, Uint8Array>();
  for (const part of parts) for (const [code, value] of part) options.set(code, value);
  return options;
}

/** Builds an OFFER without an address, which forbids the client to use a link-local address (RFC 2563 section 2.3). */
export function noAddressReply(request: DhcpRequest, site: DhcpSite): DhcpPacket {
  const doNotAutoConfigure = 0;
  return {
    ...replyHeader(request.packet),
    options: mergeOptions(commonOptions("OFFER", request, site), [
      optionOf(option.autoConfigure, doNotAutoConfigure),
    ]),
  };
}

/** Builds a reply header that echoes the request's fields, and has no client or server address yet. */
export function replyHeader(packet: DhcpPacket): DhcpPacket {
  return {
    op: bootReply,
    htype: packet.htype,
    hlen: packet.hlen,
    hops: 0,
    xid: packet.xid,
    secs: 0,
    flags: packet.flags,
    ciaddr: noAddress,
    yiaddr: noAddress,
    siaddr: noAddress,
    giaddr: packet.giaddr,
    chaddr: packet.chaddr,
    sname: "",
    file: "",
    options: new Map(),
  };
}

/**
 * Returns the options that all replies have: the message type, the server identifier, and the options that are copied
 * from the request. Options 61 (RFC 6842 section 3) and 82 are always copied. Options 97 and 118 (RFC 3011) are also
 * copied, except in a NAK.
 */
export function commonOptions(
  type: "OFFER" | "ACK" | "NAK",
  request: DhcpRequest,
  site: Pick<DhcpSite, "address">,
): Options {
  const options = [optionOf(option.messageType, type), optionOf(option.serverId, site.address)];
  for (const { code } of type === "NAK" ? echoedByNak : echoed) {
    const value = request.packet.options.get(code);
    if (value !== undefined) options.push([code, value]);
  }
  return options;
}

const echoedByNak = [option.clientId, option.relayAgent];
const echoed = [option.clientId, option.machineUuid, option.subnetSelection, option.relayAgent];

function leaseTimes({ leaseSeconds }: Network): Options {
  return [
    optionOf(option.leaseSeconds, leaseSeconds),
    // T1 and T2 default to half and seven eighths of the lease time (RFC 2131 section 4.4.5).
    optionOf(option.renewSeconds, Math.floor(leaseSeconds / 2)),
    optionOf(option.rebindSeconds, Math.floor((leaseSeconds * 7) / 8)),
  ];
}

function networkOptions({ network, node }: Omit<Grant, "ip">): Options {
  const options: Options = [
    optionOf(option.subnetMask, netmaskOf(network.subnet)),
    optionOf(option.broadcast, broadcastOf(network.subnet)),
    optionOf(option.domain, network.domain),
  ];
  if (network.router !== undefined) options.push(optionOf(option.routers, [network.router]));
  if (network.dns.length > 0) options.push(optionOf(option.dns, network.dns));
  if (node !== undefined) options.push(optionOf(option.hostname, node.name));
  return options;
}
