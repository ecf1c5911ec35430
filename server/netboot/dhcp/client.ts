import {
  type Architecture,
  architectureNamed,
  architectureOf,
  raspberryPi,
  uboot,
} from "../../state/model/arch.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import {
  type ClientId,
  parseUuid,
  type RelayPort,
  relayPortOf,
  type Uuid,
} from "../../state/model/machine-identity.ts";
import { hasMacField, macOfPacket, substituteMac } from "./hardware-address.ts";
import { option, readClientOption } from "../../state/dhcp-options/option-table.ts";
import { type RelayAgent, readRelayAgent } from "./relay-agent.ts";
import type { MessageType } from "../../state/dhcp-options/option-values.ts";
import { type DhcpPacket, bootRequest, broadcastFlag, noAddress } from "./packet.ts";
import { isRaspberryPi } from "./raspberry-pi.ts";

/** A client's message, with every field that affects the reply parsed and validated. */
export type DhcpRequest = {
  packet: DhcpPacket;
  /** A message without option 53 is a BOOTP request (RFC 1534 section 2). */
  type: MessageType | "BOOTP";
  /**
   * The client's MAC address. A client without a MAC address, such as an InfiniBand client, gets a substitute from
   * `substituteMac`.
   */
  mac: Mac;
  /** The client identity that a lease records: option 61 if present, otherwise the MAC address. */
  identity: string;
  client: DhcpClient;
  /** The vendor class (option 60), with unprintable characters replaced. */
  vendorClass: string | undefined;
  requestedIp: Ipv4 | undefined;
  serverId: Ipv4 | undefined;
  maxMessageBytes: number | undefined;
  /**
   * The length of the request. For a BOOTP client, this length is the only indication of the maximum reply size that
   * the client accepts.
   */
  messageBytes: number;
  /** The subnet from which the client wants an address (option 118, RFC 3011). */
  subnetSelection: Ipv4 | undefined;
  relay: RelayAgent;
  /** The machine's UUID (option 97). */
  uuid: Uuid | undefined;
  /**
   * True if `uuid` comes from a Raspberry Pi's EEPROM boot loader, which builds the UUID from the model, MAC address
   * and serial number. UEFI firmware that runs later on the same Pi sends a different UUID.
   */
  isOwnUuid: boolean;
  /** The client identifier (option 61). */
  clientId: ClientId | undefined;
  /**
   * The client's switch port (option 82). If the relay sends no remote ID, the relay's address identifies the switch.
   */
  relayPort: RelayPort | undefined;
  /** The client's host name (option 12). Undefined if it is missing or not a valid host name. */
  hostname: string | undefined;
};

/** The kind of client, and what it can boot. */
export type DhcpClient =
  | { kind: "system" }
  | { kind: "firmware"; transport: "tftp" | "http"; architecture: Architecture }
  /** `http` is true if this iPXE build supports HTTP. Without HTTP, iPXE cannot fetch the boot script. */
  | { kind: "ipxe"; http: boolean; architecture: Architecture };

/** A client that is booting from the network: firmware or iPXE. */
export type BootingClient = Exclude<DhcpClient, { kind: "system" }>;

/** The reasons why a message is not a usable request. Each reason is also used in the name of a counter. */
export type NoRequest = "not-a-request" | "not-ethernet" | "bad-mac";

export type ReadRequest = { kind: "request"; request: DhcpRequest } | { kind: "ignore"; reason: NoRequest };

/** The sub-option of option 175 with which iPXE announces HTTP support (ipxe/features.h). */
const ipxeHttpFeature = 19;

/** The architecture type of arm64 UEFI firmware in option 93. */
const uefiArm64 = 11;

/** The minimum length of a BOOTP message (RFC 951 section 3). */
const leastMessageBytes = 300;

/** Parses a packet as a request. Malformed options count as absent. @throws DecodeError for an unknown message type */
export function readRequest(received: DhcpPacket, messageBytes = leastMessageBytes): ReadRequest {
  if (received.op !== bootRequest) return { kind: "ignore", reason: "not-a-request" };
  const { options } = received;
  const type = readClientOption(options, option.messageType, 1) ?? "BOOTP";
  const clientId = readClientOption(options, option.clientId);
  const ownMac = macOfPacket(received);
  const mac = ownMac ?? substituteMac(received, clientId);
  if (mac === undefined)
    return { kind: "ignore", reason: hasMacField(received) ? "bad-mac" : "not-ethernet" };
  const requestedIp = realAddress(readClientOption(options, option.requestedIp, 4));
  const serverId = readClientOption(options, option.serverId, 4);
  let packet = received;
  // Only a broadcast reaches a client without a MAC address (RFC 4390 section 2.2).
  if (ownMac === undefined) packet = { ...packet, flags: packet.flags | broadcastFlag };
  if (type === "REQUEST" && hasStaleCiaddr(packet, requestedIp, serverId))
    packet = { ...packet, ciaddr: noAddress };
  const id = clientId === undefined ? undefined : (Buffer.from(clientId).toString("hex") as ClientId);
  const relay = readRelayAgent(packet);
  const client = readClient(packet, mac);
  return {
    kind: "request",
    request: {
      packet,
      type,
      mac,
      identity: id === undefined ? `mac:${mac}` : `id:${id}`,
      client,
      vendorClass: printable(readClientOption(packet.options, option.vendorClass)),
      requestedIp,
      serverId,
      maxMessageBytes: readClientOption(packet.options, option.maxMessageBytes, 2),
      messageBytes,
      subnetSelection: realAddress(readClientOption(packet.options, option.subnetSelection, 4)),
      relay,
      uuid: readUuid(packet),
      isOwnUuid: client.kind === "firmware" && client.architecture === raspberryPi,
      clientId: id === undefined || id.length < 4 ? undefined : id,
      relayPort: readSwitchPort(relay, packet),
      hostname: plausibleHostname(readClientOption(packet.options, option.hostname)),
    },
  };
}

/** Returns true if a client has left its previous address in `ciaddr` while it requests a new one, as some do. */
function hasStaleCiaddr(
  { ciaddr }: DhcpPacket,
  requestedIp: Ipv4 | undefined,
  serverId: Ipv4 | undefined,
): boolean {
  const isRenewal = requestedIp === undefined || (requestedIp === ciaddr && serverId === undefined);
  return ciaddr !== noAddress && !isRenewal;
}

/**
 * Reads the machine's UUID from option 97. Returns undefined if the option is missing or malformed, or if the board has
 * no UUID (all zeros or all ones). Such a machine can still boot.
 */
function readUuid({ options }: DhcpPacket): Uuid | undefined {
  const bytes = options.get(option.machineUuid.code);
  if (bytes?.length !== 17 || bytes[0] !== 0) return undefined;
  return parseUuid(option.machineUuid.value.print(bytes));
}

function readSwitchPort({ circuitId, remoteId }: RelayAgent, { giaddr }: DhcpPacket): RelayPort | undefined {
  if (circuitId === undefined || circuitId.length === 0) return undefined;
  return relayPortOf(remoteId ?? Buffer.from(giaddr), circuitId);
}

/**
 * Returns the name of the client's firmware architecture for boot events, or "unknown" for a running operating system.
 */
export function firmwareOf(client: DhcpClient): string {
  return client.kind === "system" ? "unknown" : client.architecture.name;
}

function readClient(packet: DhcpPacket, mac: Mac): DhcpClient {
  const vendorClass = readClientOption(packet.options, option.vendorClass) ?? "";
  const classes = readClientOption(packet.options, option.userClass) ?? [];
  const isHttp = vendorClass.startsWith("HTTPClient");
  if (classes.includes("iPXE")) {
    const http = readClientOption(packet.options, option.ipxe)?.has(ipxeHttpFeature) === true;
    return { kind: "ipxe", http, architecture: preferred(readArchitectures(packet, vendorClass)) };
  }
  const board = readUboot(packet, vendorClass);
  if (board !== undefined) return { kind: "firmware", transport: "tftp", architecture: board };
  if (!isHttp && !vendorClass.startsWith("PXEClient")) return { kind: "system" };
  const codes = readArchitectures(packet, vendorClass);
  if (!isHttp && isRaspberryPi(mac, codes, packet.options.get(option.machineUuid.code))) {
    return { kind: "firmware", transport: "tftp", architecture: raspberryPi };
  }
  return { kind: "firmware", transport: isHttp ? "http" : "tftp", architecture: preferred(codes) };
}

/**
 * Returns the firmware type if the client is U-Boot on an Arm board. U-Boot first sends its own vendor class. Later,
 * when U-Boot searches for an EFI program, it sends the same vendor class and architecture type as UEFI firmware.
 * U-Boot can then be recognized only by its UNDI version, which is 0.0 (net/bootp.c).
 */
function readUboot(packet: DhcpPacket, vendorClass: string): Architecture | undefined {
  // Board vendors' builds of U-Boot differ in upper and lower case, and may append the name of the chip.
  if (/^u-boot\.armv8/i.test(vendorClass)) return uboot;
  if (/^u-boot\.arm/i.test(vendorClass)) return architectureNamed("uboot-arm32");
  const undi = readClientOption(packet.options, option.networkInterface, 3);
  if (!vendorClass.startsWith("PXEClient") || undi?.major !== 0) return undefined;
  return readArchitectures(packet, vendorClass).includes(uefiArm64) ? uboot : undefined;
}

/**
 * Returns the architecture types in option 93, which may list several (RFC 4578 section 2.1). Without that option, the
 * type is read from the vendor class, where older ROMs put it (`PXEClient:Arch:00000:UNDI:002001`). A client with
 * neither counts as BIOS.
 */
function readArchitectures(packet: DhcpPacket, vendorClass: string): readonly number[] {
  const wholeCodes = (packet.options.get(option.architectures.code)?.length ?? 0) & ~1;
  return (
    readClientOption(packet.options, option.architectures, wholeCodes) ?? [
      Number(/:Arch:(\d{5})/.exec(vendorClass)?.[1] ?? 0),
    ]
  );
}

/** Returns the first architecture that has a loader, or the first architecture if none has a loader. */
function preferred(codes: readonly number[]): Architecture {
  const known = codes.map(architectureOf);
  return known.find((entry) => entry.loader !== undefined) ?? known[0] ?? architectureOf(0);
}

function realAddress(ip: Ipv4 | undefined): Ipv4 | undefined {
  return ip === noAddress ? undefined : ip;
}

/**
 * Sanitizes untrusted text for logs and listings: replaces everything except printable ASCII, and limits the length.
 */
function printable(text: string | undefined): string | undefined {
  return text?.replaceAll(/[^ -~]/g, ".").slice(0, 128);
}

function plausibleHostname(text: string | undefined): string | undefined {
  return text !== undefined && /^[A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$/.test(text)
    ? text
    : undefined;
}
