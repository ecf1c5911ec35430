import { parseMac } from "../../base/lib/mac.ts";
import { plainValue } from "../../base/lib/read-address.ts";

/** The identifiers of a machine other than its MAC addresses. Each is a string in one canonical form. */

/** SMBIOS UUID as dmidecode(8) prints it: lower case, hyphens. */
export type Uuid = string & { readonly __brand: "Uuid" };

/** The client identifier in DHCP option 61, in hexadecimal. */
export type ClientId = string & { readonly __brand: "ClientId" };

/** A switch port as a relay reports it in option 82: `REMOTE/CIRCUIT`, with both IDs in hexadecimal. */
export type RelayPort = string & { readonly __brand: "RelayPort" };

/** Any machine identifier other than a MAC address. The three formats differ, so identifiers of different kinds are never equal. */
export type Identifier = Uuid | ClientId | RelayPort;

/** Parses a UUID with or without hyphens. Rejects all zeros and all ones, which boards without a UUID send. */
export function parseUuid(text: string): Uuid | undefined {
  const digits = plainValue(text)
    .toLowerCase()
    .replace(/^\{(.*)\}$/, "$1")
    .replaceAll("-", "");
  if (!/^[0-9a-f]{32}$/.test(digits) || /^(?:0+|f+)$/.test(digits)) return undefined;
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, "$1-$2-$3-$4-$5") as Uuid;
}

/**
 * Reverses the byte order of a UUID's first three fields. Both orders must identify the same machine, because firmware often confuses
 * little-endian (SMBIOS 2.6 section 7.2.1, DHCP) and big-endian (DUIDs, RFC 6355 section 4).
 */
export function uuidTheOtherWayRound(uuid: Uuid): Uuid {
  const byte = (at: number): string => uuid.slice(at, at + 2);
  const first = byte(6) + byte(4) + byte(2) + byte(0);
  return `${first}-${byte(11)}${byte(9)}-${byte(16)}${byte(14)}${uuid.slice(18)}` as Uuid;
}

export function isSameUuid(left: Uuid, right: Uuid): boolean {
  return left === right || uuidTheOtherWayRound(left) === right;
}

/** Returns the DUID in an RFC 4361 client identifier (section 6.1), which consists of the byte 255, a 4-byte IAID and the DUID. */
export function duidOfClientId(id: ClientId): ClientId | undefined {
  return id.startsWith("ff") && id.length >= 16 ? (id.slice(10) as ClientId) : undefined;
}

/** Parses a client identifier of 2 to 255 bytes (RFC 2132 section 9.14): `01:52:54:00:aa:00:01`, `hex:ff…` or `text:NAME`. */
export function parseClientId(text: string): ClientId | undefined {
  const hex = text.startsWith("text:") ? hexOfText(text.slice(5)) : hexDigits(text.replace(/^hex:/, ""));
  return hex !== undefined && hex.length >= 4 && hex.length <= 510 ? (hex as ClientId) : undefined;
}

/** Formats a client identifier as `01:52:54:…`. */
export function clientIdText(id: ClientId): string {
  return (id.match(/../g) ?? []).join(":");
}

/**
 * Parses `REMOTE/CIRCUIT`, where each part is text or `hex:…`. It splits at the first slash, because switch port names contain
 * slashes. A remote ID written as a MAC address stands for its six bytes, which is what most switches send.
 */
export function parseRelayPort(text: string): RelayPort | undefined {
  const slash = text.indexOf("/");
  if (slash < 0) return undefined;
  const [remote, circuit] = [idHex(text.slice(0, slash)), idHex(text.slice(slash + 1))];
  return remote === undefined || circuit === undefined ? undefined : (`${remote}/${circuit}` as RelayPort);
}

/** Parses the canonical form: both ids in hexadecimal, without a prefix. */
export function parseStoredRelayPort(text: string): RelayPort | undefined {
  const match = /^(?:[0-9a-f]{2}){1,255}\/(?:[0-9a-f]{2}){1,255}$/.test(text);
  return match ? (text as RelayPort) : undefined;
}

export function relayPortOf(remoteId: Uint8Array, circuitId: Uint8Array): RelayPort {
  return `${Buffer.from(remoteId).toString("hex")}/${Buffer.from(circuitId).toString("hex")}` as RelayPort;
}

/** Formats a switch port in the notation that `parseRelayPort` accepts. */
export function relayPortText(port: RelayPort): string {
  const [remote = "", circuit = ""] = port.split("/");
  const mac = parseMac(remote);
  const remoteText = mac === undefined ? idText(remote, /^[!-.0-~]+$/) : mac;
  return `${remoteText}/${idText(circuit, /^[!-~](?:[ -~]*[!-~])?$/)}`;
}

/** Splits a port of one of the `switches` that the head reads by SNMP. Returns undefined for a port that only a DHCP relay can report. */
export function switchPortOf(
  port: RelayPort | undefined,
  switches: object = {},
): { switchName: string; port: string } | undefined {
  if (port === undefined) return undefined;
  const [remote = "", circuit = ""] = port
    .split("/")
    .map((hex) => Buffer.from(hex, "hex").toString("latin1"));
  const switchName = Object.keys(switches).find((name) => name.toLowerCase() === remote.toLowerCase());
  return switchName === undefined ? undefined : { switchName, port: circuit.replaceAll(/[^ -~]/g, "?") };
}

/** Counts a switch port up by `step`, for example from `sw1/Gi0/09` to `sw1/Gi0/10`. Returns undefined if the port name has no number. */
export function nextRelayPort(port: RelayPort, step: number): RelayPort | undefined {
  const counted = relayPortText(port).replace(/\d+(?=\D*$)/, (digits) =>
    String(Number(digits) + step).padStart(digits.length, "0"),
  );
  const next = parseRelayPort(counted);
  const [remote] = port.split("/");
  return next !== undefined && (step === 0 || next !== port) && next.startsWith(`${remote}/`)
    ? next
    : undefined;
}

/** Matches a range of numbers in the name of a port, as in `swp[1-12]s[0-3]`. */
export const portBrackets = /\[(\d{1,9})-(\d{1,9})\]/;

function idHex(text: string): string | undefined {
  if (text.startsWith("hex:")) return hexDigits(text.slice(4));
  const mac = parseMac(text);
  return mac === undefined ? hexOfText(text.replace(/^text:/, "")) : mac.replaceAll(":", "");
}

/** Formats an ID as text if that text parses back to the same bytes, and otherwise in hexadecimal. */
function idText(hex: string, plain: RegExp): string {
  const text = Buffer.from(hex, "hex").toString("latin1");
  const isList = text.includes(",") || portBrackets.test(text);
  return plain.test(text) && !isList && idHex(text) === hex ? text : `hex:${hex}`;
}

function hexDigits(text: string): string | undefined {
  const groups = plainValue(text)
    .toLowerCase()
    .replace(/^0x/, "")
    .split(/[:. -]/);
  // Accept one-digit bytes (`1:a:ff`), because dhcpd omits leading zeros. Reject longer groups of odd length, which are ambiguous.
  const areBytes = groups.length > 1 && groups.every((group) => group.length === 1 || group.length === 2);
  if (!areBytes && groups.some((group) => group.length % 2 === 1)) return undefined;
  const digits = groups.map((group) => (areBytes ? group.padStart(2, "0") : group)).join("");
  return /^(?:[0-9a-f]{2}){1,255}$/.test(digits) ? digits : undefined;
}

function hexOfText(text: string): string | undefined {
  return /^[ -~]{1,255}$/.test(text) ? Buffer.from(text, "latin1").toString("hex") : undefined;
}
