import { architectureNamed } from "../../state/model/arch.ts";
import type { DhcpClientKind } from "../../state/model/boot-event.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { type Mac, macToBytes } from "../../base/lib/mac.ts";
import type { BootingClient, DhcpClient, DhcpRequest } from "./client.ts";
import { configuredOptions } from "./option-settings.ts";
import { printOption, wireOrder } from "../../state/dhcp-options/option-table.ts";
import { networkOf } from "../../state/model/network.ts";
import { bootRequest, type DhcpPacket, ethernet, noAddress } from "./packet.ts";
import { proxyOffer } from "./proxy.ts";
import { leaseReply } from "./reply.ts";
import type { BootSite, DhcpView } from "./site.ts";

/** The DHCP reply that one of a node's clients (firmware, iPXE or the operating system) would receive. */
export type DhcpPreview = { client: DhcpClientKind; options: readonly PrintedOption[] };

/**
 * One line of a preview: an option or a header field. Header fields (`yiaddr`, `siaddr`, `file`) have no `code`. `from`
 * is present only for a configured option, and names the level at which the option was configured.
 */
export type PrintedOption = { code?: number; name: string; value: string; from?: string };

/**
 * Returns the DHCP replies that the node's firmware, iPXE and operating system would receive, in boot order. `firmware`
 * is an architecture name, such as `bios` or `uefi-x64-http`. Options that are only copied from the request (61, 82,
 * 97) are omitted.
 */
export function previewOptions(
  node: ClusterNode,
  view: Pick<DhcpView, "site" | "directory">,
  firmware: string,
): readonly DhcpPreview[] {
  const architecture = architectureNamed(firmware);
  const { transport } = architecture;
  const clients: DhcpClient[] = [
    { kind: "firmware", transport, architecture },
    { kind: "ipxe", http: true, architecture },
    { kind: "system" },
  ];
  return clients.map((client) => ({ client: client.kind, options: printedReply(node, view, client) }));
}

/** Like `previewOptions`, for proxyDHCP mode. The operating system gets no reply from the head in that mode. */
export function previewProxy(node: ClusterNode, site: BootSite, firmware: string): readonly DhcpPreview[] {
  const [mac] = node.macs;
  if (mac === undefined) return [];
  const architecture = architectureNamed(firmware);
  const clients: BootingClient[] = [
    { kind: "firmware", transport: architecture.transport, architecture },
    { kind: "ipxe", http: true, architecture },
  ];
  return clients.map((client) => {
    const reply = proxyOffer(exampleRequest(mac, client), client, node, site).packet;
    return { client: client.kind, options: reply === undefined ? [] : printed(reply) };
  });
}

function printedReply(
  node: ClusterNode,
  { site, directory }: Pick<DhcpView, "site" | "directory">,
  client: DhcpClient,
): PrintedOption[] {
  const [mac] = node.macs;
  const network = networkOf(node.ip, site.networks);
  if (mac === undefined || network === undefined) return [];
  const settings = configuredOptions(node, network, site, directory);
  const reply = leaseReply(
    "ACK",
    exampleRequest(mac, client),
    { ip: node.ip, node, network, settings },
    site,
  );
  return printed(reply).map((line) => {
    const from = settings.get(line.code ?? 0)?.from;
    return { ...line, ...(from === undefined ? {} : { from }) };
  });
}

function printed(reply: DhcpPacket): PrintedOption[] {
  const lines: PrintedOption[] = [];
  if (reply.yiaddr !== noAddress) lines.push({ name: "yiaddr", value: reply.yiaddr });
  if (reply.siaddr !== noAddress) lines.push({ name: "siaddr", value: reply.siaddr });
  if (reply.file !== "") lines.push({ name: "file", value: reply.file });
  for (const code of [...reply.options.keys()].sort(wireOrder)) {
    lines.push({ code, ...printOption(code, reply.options.get(code) ?? new Uint8Array()) });
  }
  return lines;
}

function exampleRequest(mac: Mac, client: DhcpClient): DhcpRequest {
  const chaddr = new Uint8Array(16);
  chaddr.set(macToBytes(mac));
  return {
    packet: {
      op: bootRequest,
      htype: ethernet,
      hlen: 6,
      hops: 0,
      xid: 0,
      secs: 0,
      flags: 0,
      ciaddr: noAddress,
      yiaddr: noAddress,
      siaddr: noAddress,
      giaddr: noAddress,
      chaddr,
      sname: "",
      file: "",
      options: new Map(),
    },
    type: "REQUEST",
    mac,
    identity: `mac:${mac}`,
    client,
    vendorClass: undefined,
    requestedIp: undefined,
    serverId: undefined,
    maxMessageBytes: undefined,
    messageBytes: 0,
    subnetSelection: undefined,
    relay: { linkSelection: undefined, circuitId: undefined, remoteId: undefined },
    uuid: undefined,
    isOwnUuid: false,
    clientId: undefined,
    relayPort: undefined,
    hostname: undefined,
  };
}
