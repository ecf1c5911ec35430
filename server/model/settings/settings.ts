import type { DiskSelector } from "../../../common/contract.ts";

/**
 * What a node is to be besides its identity: network, disks, files, services. The same shape is set on nodes and on groups, written in the
 * cluster file (YAML) and kept in the database as JSON. Every part may be absent. Maps merge by name and, within a name, by field: the node
 * first, then its groups in their order (each group, then its own parents); the nearest that says something wins. A name that is `null`
 * takes away what is inherited. Lists are inherited whole. Of fields that say the same thing in different ways (`ports` and `pairs`, `template`
 * and `content`, the ways of naming a port) those of the nearest that says one are in force.
 */
export type Settings = Plain & { [Key in keyof Sections]?: Named<Sections[Key]> } & {
  bonds?: Named<Omit<Bond, "options"> & { options?: Named<BondOption> }>;
};

/** What holds for one node after all inheritance: no `null` is left. */
export type EffectiveSettings = Plain & { [Key in keyof Sections | "bonds"]?: Listed<WithBonds[Key]> };

type WithBonds = Sections & { bonds: Bond };

type Plain = {
  /** Where the root file system is: on the head (NFS), or in memory (squashfs over HTTP). Absent: nfs. */
  root?: "nfs" | "ram";
  /** Which of the image's programs sets up the network. Absent: networkd. */
  network?: { renderer?: "networkd" | "ifupdown" | "networkmanager" };
};

type Sections = {
  /** By the name that the port has in the running system (Linux: at most 15 characters). */
  interfaces: Interface;
  vlans: Vlan;
  bridges: Bridge;
  /** By a name of the administrator's. */
  disks: DiskSelector;
  /** By name: `scratch` is /dev/md/scratch. */
  arrays: RaidArray;
  /** By mount point (`/scratch`), or by a name for swap. */
  filesystems: FileSystem;
  /** By absolute path on the node. */
  files: NodeFile;
  /** By systemd unit: `ssh.service`. */
  services: "on" | "off";
};

/** `null` takes away what a group sets. */
type Named<T> = Readonly<Record<string, T | null>>;
type Listed<T> = Readonly<Record<string, T>>;

/** Addresses of a link: `dhcp`, `none`, or `10.2.0.1/24`. Absent: `dhcp` on the link that carries the root (root-link.ts), else none. */
export type LinkAddressing = {
  addresses?: readonly string[];
  mtu?: number;
  routes?: readonly Route[];
};

/** `to`: `default`, or a network such as `10.9.0.0/16`. */
export type Route = { to: string; via?: string; metric?: number };

/** Which port it is: exactly one way of saying so (`card` with `port` is one). */
export type Interface = LinkAddressing & {
  mac?: string;
  /** `onboard`, `znyx` (a four-port card: subsystem vendor 110d, or four like functions behind one bridge), `znyx2` the second such, … with `port`. */
  card?: string;
  /** From 1, in the order of PCI addresses. */
  port?: number;
  /** PCI address: `0000:02:04.0`. */
  pci?: string;
};

/** Options have the names and values of the kernel's driver (Documentation/networking/bonding.rst). */
export type Bond = LinkAddressing & {
  /** Names of `interfaces`. */
  ports?: readonly string[];
  /** Redundancy groups as ZNYX's users knew them: pairs of ports, each to a different switch: shorthand, instead of `ports`. */
  pairs?: readonly (readonly [string, string])[];
  /** Absent: active-backup. */
  mode?: BondMode;
  /** Any other option of the driver: miimon, arp_interval, arp_ip_target, primary, fail_over_mac, lacp_rate, xmit_hash_policy, … */
  options?: Listed<BondOption>;
  /**
   * Of a bond in 802.3ad: the switch lets a port through on its own until LACP is spoken on it, so that firmware can boot by it (Arista `port-channel lacp
   * fallback`, Juniper `force-up`, Cisco `no lacp suspend-individual`, Cumulus `bond-lacp-bypass-allow`).
   */
  lacpFallback?: boolean;
};

export type BondMode =
  | "balance-rr"
  | "active-backup"
  | "balance-xor"
  | "broadcast"
  | "802.3ad"
  | "balance-tlb"
  | "balance-alb";
export type BondOption = string | number | readonly string[];

/** `parent`: an interface, a bond or a bridge. */
export type Vlan = LinkAddressing & { parent?: string; id?: number };
/** `ports`: interfaces, bonds or VLANs. */
export type Bridge = LinkAddressing & { ports?: readonly string[]; stp?: boolean };

export type RaidArray = {
  level?: 0 | 1 | 5 | 6 | 10;
  /** Names of `disks`; a selector of three disks is three members. */
  disks?: readonly string[];
  /** Share of each disk, where several arrays lie on the same disks: `10GB`, `50%`, `rest`. Absent: all of it. */
  size?: string;
  /** Names of `disks`. */
  spares?: readonly string[];
  /** `64KiB`. */
  chunk?: string;
  /** When to check it: a cron expression (node-cron). */
  scrub?: string;
};

export type FileSystem = {
  /** An array, or a single disk of `disks`, on which it lies in one partition. */
  on?: { array: string } | { disk: string };
  type?: "ext4" | "xfs" | "btrfs" | "swap";
  label?: string;
  options?: readonly string[];
  /** Octal: `1777` for scratch. */
  mode?: string;
  /** May be made anew at every boot on a disk that was ours: scratch. */
  scratch?: boolean;
};

export type NodeFile = {
  /** Exactly one: a template of the administrator's template directory, or the text itself. */
  template?: string;
  content?: string;
  mode?: string;
  owner?: string;
  secret?: boolean;
};
