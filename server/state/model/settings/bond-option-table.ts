import type { BondMode } from "./settings.ts";

/** The allowed values of a bond option. The driver also accepts a keyword's index in `words`, so their order matters. */
export type ValueKind =
  | { kind: "number"; min: number; max: number }
  | { kind: "word"; words: readonly string[] }
  | { kind: "ipv4-list"; most: number }
  | { kind: "mac" }
  /** The name of one of the bond's ports. */
  | { kind: "port" };

export type BondOptionRow = {
  name: string;
  value: ValueKind;
  /** The modes in which the driver accepts the option. If absent, all modes accept it. */
  modes?: readonly BondMode[];
  /** The option's key and values in systemd.netdev(5). Absent if networkd does not support it. */
  networkd?: { key: string; unit?: "ms"; words?: Readonly<Record<string, string>> };
  /** Debian's ifenslave(8) accepts the option as `bond-NAME`. */
  ifenslave?: true;
  /** NetworkManager 1.42 and later accept the option (nm-settings-keyfile(5), [bond]). */
  networkManager?: true;
};

const most = 2 ** 31 - 1;
const milliseconds: ValueKind = { kind: "number", min: 0, max: most };
const offOn: ValueKind = { kind: "word", words: ["off", "on"] };
const zeroOne: ValueKind = { kind: "word", words: ["0", "1"] };
const noYes = { 0: "no", 1: "yes" };
const lacp: readonly BondMode[] = ["802.3ad"];
const oneActive: readonly BondMode[] = ["active-backup", "balance-tlb", "balance-alb"];
const withArp: readonly BondMode[] = ["balance-rr", "active-backup", "balance-xor", "broadcast"];
const everywhere = { ifenslave: true, networkManager: true } as const;

/**
 * The options of the kernel's bonding driver (Documentation/networking/bonding.rst, drivers/net/bonding/bond_options.c), in the order in
 * which they must be set. Some options are left out:
 * - `mode` is a separate setting.
 * - `active_slave`, `slaves` and `queue_id` are runtime state.
 * - `ns_ip6_target` and `coupled_control` have no file in sysfs.
 */
export const bondOptionRows: readonly BondOptionRow[] = [
  {
    name: "fail_over_mac",
    value: { kind: "word", words: ["none", "active", "follow"] },
    networkd: { key: "FailOverMACPolicy" },
    ...everywhere,
  },
  {
    name: "miimon",
    value: milliseconds,
    networkd: { key: "MIIMonitorSec", unit: "ms" },
    ...everywhere,
  },
  { name: "updelay", value: milliseconds, networkd: { key: "UpDelaySec", unit: "ms" }, ...everywhere },
  { name: "downdelay", value: milliseconds, networkd: { key: "DownDelaySec", unit: "ms" }, ...everywhere },
  { name: "use_carrier", value: zeroOne, ...everywhere },
  {
    name: "arp_interval",
    value: milliseconds,
    modes: withArp,
    networkd: { key: "ARPIntervalSec", unit: "ms" },
    ...everywhere,
  },
  {
    name: "arp_ip_target",
    value: { kind: "ipv4-list", most: 16 },
    networkd: { key: "ARPIPTargets" },
    ...everywhere,
  },
  {
    name: "arp_validate",
    value: {
      kind: "word",
      words: ["none", "active", "backup", "all", "filter", "filter_active", "filter_backup"],
    },
    modes: withArp,
    // systemd does not support the `filter` values.
    networkd: { key: "ARPValidate", words: { none: "none", active: "active", backup: "backup", all: "all" } },
    ...everywhere,
  },
  {
    name: "arp_all_targets",
    value: { kind: "word", words: ["any", "all"] },
    networkd: { key: "ARPAllTargets" },
    networkManager: true,
  },
  {
    name: "arp_missed_max",
    value: { kind: "number", min: 1, max: 255 },
    modes: withArp,
    networkd: { key: "ARPMissedMax" },
  },
  // A node's network configuration sets `primary` only after that NIC has joined the bond, because the driver rejects other NICs.
  { name: "primary", value: { kind: "port" }, modes: oneActive, ...everywhere },
  {
    name: "primary_reselect",
    value: { kind: "word", words: ["always", "better", "failure"] },
    networkd: { key: "PrimaryReselectPolicy" },
    ...everywhere,
  },
  {
    name: "lacp_rate",
    value: { kind: "word", words: ["slow", "fast"] },
    modes: lacp,
    networkd: { key: "LACPTransmitRate" },
    ...everywhere,
  },
  { name: "lacp_active", value: offOn, modes: lacp },
  {
    name: "ad_select",
    value: { kind: "word", words: ["stable", "bandwidth", "count"] },
    networkd: { key: "AdSelect" },
    ...everywhere,
  },
  {
    name: "ad_actor_sys_prio",
    value: { kind: "number", min: 1, max: 65_535 },
    modes: lacp,
    networkd: { key: "AdActorSystemPriority" },
    networkManager: true,
  },
  {
    name: "ad_actor_system",
    value: { kind: "mac" },
    modes: lacp,
    networkd: { key: "AdActorSystem" },
    networkManager: true,
  },
  {
    name: "ad_user_port_key",
    value: { kind: "number", min: 0, max: 1023 },
    modes: lacp,
    networkd: { key: "AdUserPortKey" },
    networkManager: true,
  },
  { name: "min_links", value: milliseconds, networkd: { key: "MinLinks" }, networkManager: true },
  {
    name: "xmit_hash_policy",
    value: {
      kind: "word",
      words: ["layer2", "layer3+4", "layer2+3", "encap2+3", "encap3+4", "vlan+srcmac"],
    },
    networkd: { key: "TransmitHashPolicy" },
    ...everywhere,
  },
  {
    name: "tlb_dynamic_lb",
    value: zeroOne,
    modes: ["balance-tlb"],
    networkd: { key: "DynamicTransmitLoadBalancing", words: noYes },
    ...everywhere,
  },
  {
    name: "packets_per_slave",
    value: { kind: "number", min: 0, max: 65_535 },
    modes: ["balance-rr"],
    networkd: { key: "PacketsPerSlave" },
    ...everywhere,
  },
  {
    name: "lp_interval",
    value: { kind: "number", min: 1, max: most },
    // No `networkd` key: LearnPacketIntervalSec= needs ARP monitoring, which the bond modes that use this option do not support.
    networkManager: true,
  },
  {
    name: "num_grat_arp",
    value: { kind: "number", min: 0, max: 255 },
    networkd: { key: "GratuitousARP" },
    ...everywhere,
  },
  // The driver treats this as an alias of `num_grat_arp`.
  { name: "num_unsol_na", value: { kind: "number", min: 0, max: 255 }, ...everywhere },
  {
    name: "peer_notif_delay",
    value: { kind: "number", min: 0, max: 300_000 },
    networkd: { key: "PeerNotifyDelaySec", unit: "ms" },
    networkManager: true,
  },
  {
    name: "resend_igmp",
    value: { kind: "number", min: 0, max: 255 },
    networkd: { key: "ResendIGMP" },
    networkManager: true,
  },
  {
    name: "all_slaves_active",
    value: zeroOne,
    networkd: { key: "AllSlavesActive", words: noYes },
    networkManager: true,
  },
];
