import assert from "node:assert/strict";
import { test } from "node:test";
import { formatError } from "../../../../../server/base/lib/errors.ts";
import {
  bondOptionErrors,
  readBondOptions,
} from "../../../../../server/state/model/settings/bond-options.ts";

const ports = ["zn1", "zn2"];

test("all errors in a bond's options are reported", () => {
  const options = {
    mode: "802.3ad",
    active_slave: "zn1",
    ns_ip6_target: "fd00::1",
    miimmon: 100,
    miimon: 100,
    arp_interval: 100,
    arp_ip_target: "10.0.0.1,10.0.0.256",
    updelay: 150,
    peer_notif_delay: 200,
    primary: "zn9",
    lacp_rate: "fast",
    xmit_hash_policy: "layer9",
    ad_actor_system: "nobody",
    num_grat_arp: 256,
  };
  assert.deepEqual(bondOptionErrors({ options }, ports).map(formatError), [
    "mode: must be set on the bond itself, not in its options",
    "active_slave: is runtime state and cannot be configured; use `primary` to set the preferred NIC",
    "ns_ip6_target: is not supported: it cannot be set through sysfs or systemd-networkd",
    "miimmon: is not an option of the bonding driver",
    "arp_ip_target: expected a list of up to 16 IPv4 addresses, found 10.0.0.1,10.0.0.256",
    "primary: expected a member of the bond, found zn9",
    "lacp_rate: is not supported in mode active-backup, only in 802.3ad",
    "ad_actor_system: expected a MAC address, found nobody",
    "xmit_hash_policy: expected one of layer2, layer3+4, layer2+3, encap2+3, encap3+4, vlan+srcmac, found layer9",
    "num_grat_arp: expected a number from 0 to 255, found 256",
    "arp_interval: cannot be combined with miimon: a bond uses either ARP or MII link monitoring",
    "updelay: requires miimon and cannot be combined with arp_interval",
    "peer_notif_delay: requires miimon and cannot be combined with arp_interval",
  ]);
});

test("a value can be given by the driver's name or number for it, and is normalized", () => {
  const read = (mode: "802.3ad" | "balance-alb", options: Record<string, string | number>): unknown =>
    readBondOptions({ mode, options }, ports).settings.map(({ name, value }) => [name, value]);
  assert.deepEqual(read("802.3ad", { lacp_rate: 1, ad_select: "bandwidth", miimon: "0100" }), [
    ["miimon", "100"],
    ["lacp_rate", "fast"],
    ["ad_select", "bandwidth"],
  ]);
  assert.deepEqual(read("balance-alb", { primary: "zn2" }), [["primary", "zn2"]]);
});

test("an option that the bond's mode does not support is an error", () => {
  for (const [option, value, mode] of [
    ["arp_interval", 100, "802.3ad"],
    ["arp_validate", "all", "balance-tlb"],
    ["primary", "zn1", "balance-rr"],
    ["packets_per_slave", 1, "active-backup"],
    ["tlb_dynamic_lb", 1, "balance-alb"],
    ["ad_user_port_key", 1, "balance-xor"],
  ] as const) {
    const [error] = bondOptionErrors({ mode, options: { [option]: value } }, ports);
    assert.deepEqual(error?.path, [option]);
    assert.match(error.message, /^is not supported in mode .*, only in /);
  }
});

test("a delay is checked against the miimon that the bond gets", () => {
  const errors = (options: Record<string, number>): string[] =>
    bondOptionErrors({ options }, ports).map(formatError);
  assert.deepEqual(errors({ updelay: 150, downdelay: 200 }), [
    "updelay: must be a multiple of miimon (100 by default)",
  ]);
  assert.deepEqual(errors({ downdelay: 200, miimon: 0 }), ["downdelay: requires a miimon above 0"]);
  assert.deepEqual(errors({ updelay: 150, miimon: 50 }), []);
});
