import type { Ipv4 } from "../lib/ipv4.ts";
import type { Mac } from "../lib/mac.ts";
import type { LoaderKind } from "./arch.ts";
import type { ClientId, Identifier, RelayPort, Uuid } from "./machine-identity.ts";
import type { Settings } from "./settings/settings.ts";

/** A node in the inventory. */
export type ClusterNode = {
  /** Stable over renames; never shown to people. */
  id: number;
  /** A host name label (RFC 1123). */
  name: string;
  /** Every port by which the machine may boot; the first is its address in listings. */
  macs: readonly Mac[];
  /** By these it is known as well as by its ports. */
  uuid?: Uuid;
  clientIds?: readonly ClientId[];
  relayPort?: RelayPort;
  ip: Ipv4;
  /** In the order given; the first group that sets a value wins. */
  groups: readonly string[];
  /** `name` or `name@version`; absent: the group's, else the head's default image. */
  image?: string;
  /** Absent: the group's, else the site's. */
  loader?: LoaderKind;
  /** Appended to the image's and the group's. */
  kernelArguments: readonly string[];
  /** Absent: none of its own. */
  options?: readonly DhcpOption[];
  /** Absent: none of its own. */
  settings?: Settings;
  /** 32 hexadecimal digits (machine-id(5)); the same at every boot. */
  machineId: string;
  /** Of the host key made when the node is added, so that a reboot is not a changed host to ssh; the private one is not kept in memory. */
  sshPublicKey: string;
  /** Milliseconds since 1970. */
  addedAtMs: number;
};

/** An Ed25519 key pair in OpenSSH's two text forms. `privateKey` is a secret: never in listings or logs. */
export type SshHostKey = { privateKey: string; publicKey: string };

export type Group = {
  name: string;
  /** Its parents: what it does not set, the first of them that sets it does. Absent: none. */
  groups?: readonly string[];
  image?: string;
  loader?: LoaderKind;
  kernelArguments: readonly string[];
  options?: readonly DhcpOption[];
  settings?: Settings;
};

/** A DHCP option that an administrator has set, as it goes onto the wire. */
export type DhcpOption = { code: number; value: Uint8Array };

/** A machine that tried to boot and is not in the inventory. */
export type DiscoveredMachine = {
  mac: Mac;
  firstSeenMs: number;
  lastSeenMs: number;
  /** As the architecture table names it (`bios`, `uefi-x64`). */
  firmware?: string;
  /** Option 60 as sent. */
  vendorClass?: string;
  /** The pool address it was last given. */
  ip?: Ipv4;
  uuid?: Uuid;
  relayPort?: RelayPort;
};

/** A DHCP lease or a declined address. Each address has at most one. */
export type Lease = {
  ip: Ipv4;
  /** `id:<hex>` of option 61, else `mac:<mac>`: who holds it (RFC 2131 section 4.2). */
  client: string;
  mac: Mac;
  /** The node's name, or the host name that an unknown machine sent. */
  hostname?: string;
  /** By what the node was known, `port` where by its ports alone: its system may not say as much as its firmware. */
  knownBy?: Identifier | "port";
  /** `declined`: a client found the address in use (RFC 2131 section 4.3.3), nobody else gets it until it expires. */
  state: "bound" | "released" | "declined";
  startedAtMs: number;
  expiresAtMs: number;
};

/** Returns why a name cannot be used for a node, a group or a service, or undefined if it can. */
export function nameError(kind: "node" | "group" | "service", name: string): string | undefined {
  if (isNodeName(name) && name !== "all") return undefined;
  return `${JSON.stringify(name)} is not a valid ${kind} name: use up to 63 lower-case letters, digits and hyphens, with no hyphen at either end; "all" is reserved`;
}

/** True for a host name label (RFC 1123 section 2.1): letters, digits and inner hyphens, at most 63. */
export function isNodeName(text: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(text);
}

/** Names that /etc/hosts of every node has (templates/node/hosts.hbs, and Debian's own). */
const fixedHostNames: ReadonlySet<string> = new Set([
  "localhost",
  "ip6-localhost",
  "ip6-loopback",
  "ip6-localnet",
  "ip6-mcastprefix",
  "ip6-allnodes",
  "ip6-allrouters",
]);

/** Returns why a host name would not resolve to the node that has it, or undefined if it would. */
export function nameClash(name: string, headName?: string): string | undefined {
  if (fixedHostNames.has(name))
    return `the name ${name} is reserved: /etc/hosts of every node already has it`;
  if (name === headName) return `${name} is the head's own name`;
  // inet_aton(3) takes one decimal, octal or hexadecimal number as an address.
  if (/^(?:\d+|0x[0-9a-f]+)$/.test(name))
    return `the name ${name} is a number, which resolvers read as an IPv4 address; add a prefix such as n`;
  return undefined;
}
