import { join } from "node:path";
import type { Ipv4 } from "../../../../../../server/base/lib/ipv4.ts";
import type { Mac } from "../../../../../../server/base/lib/mac.ts";
import type { EffectiveSettings } from "../../../../../../server/state/model/settings/settings.ts";
import { networkFiles } from "../../../../../../server/nodes/overlay/files/network/files.ts";
import type { PlacedFile } from "../../../../../../server/nodes/overlay/files/network/resolved.ts";
import { createTemplates } from "../../../../../../server/base/template/engine.ts";

const templates = createTemplates(
  join(import.meta.dirname, "../../../../../../templates/node"),
  "templates/node",
);

const macs = Array.from({ length: 6 }, (_, index) => `52:54:00:00:00:0${index + 1}` as Mac);

/** The original cabinet's ports: two on board, four on a ZNYX card. */
export const sixPorts: NonNullable<EffectiveSettings["interfaces"]> = {
  lan1: { card: "onboard", port: 1 },
  lan2: { card: "onboard", port: 2 },
  zn1: { card: "znyx", port: 1 },
  zn2: { card: "znyx", port: 2 },
  zn3: { card: "znyx", port: 3 },
  zn4: { card: "znyx", port: 4 },
};

export function render(settings: EffectiveSettings): readonly PlacedFile[] {
  return networkFiles(templates, settings, { macs, head: "10.0.1.1" as Ipv4 });
}

export function textOf(files: readonly PlacedFile[], path: string): string {
  const file = files.find((candidate) => candidate.path === path);
  if (file === undefined) throw new Error(`no ${path} among ${files.map((each) => each.path).join(", ")}`);
  return file.text;
}

/** All files one after the other, as the goldens have them. */
export function listing(files: readonly PlacedFile[]): string {
  return files
    .map(
      ({ place, path, mode, text }) => `=== ${place} ${mode.toString(8).padStart(4, "0")} ${path}\n${text}`,
    )
    .join("\n");
}

export const renderers = ["networkd", "ifupdown", "networkmanager"] as const;

/** One description for each mode of the driver, with options of its own, and one with all that lies on bonds. */
export const descriptions: Readonly<Record<string, EffectiveSettings>> = {
  "balance-rr": {
    interfaces: sixPorts,
    bonds: {
      bond0: { ports: ["zn1", "zn2"], mode: "balance-rr", options: { packets_per_slave: 3, resend_igmp: 2 } },
    },
  },
  "active-backup": {
    interfaces: sixPorts,
    bonds: {
      bond0: {
        ports: ["lan1", "zn1", "zn2"],
        mode: "active-backup",
        options: {
          arp_interval: 250,
          arp_ip_target: ["10.0.1.1", "10.0.1.2"],
          arp_validate: "filter_active",
          arp_missed_max: 3,
          primary: "zn1",
          primary_reselect: "failure",
          fail_over_mac: "follow",
          num_grat_arp: 4,
        },
      },
    },
  },
  "balance-xor": {
    interfaces: sixPorts,
    bonds: {
      bond0: {
        ports: ["zn1", "zn2", "zn3", "zn4"],
        mode: "balance-xor",
        options: {
          xmit_hash_policy: "layer2+3",
          miimon: 100,
          updelay: 200,
          use_carrier: 0,
          peer_notif_delay: 300,
        },
        addresses: ["10.0.1.11/24"],
      },
    },
  },
  broadcast: {
    interfaces: sixPorts,
    bonds: { bond0: { ports: ["lan1", "lan2"], mode: "broadcast", options: { arp_interval: "500" } } },
  },
  "802.3ad": {
    interfaces: sixPorts,
    bonds: {
      bond0: {
        ports: ["zn1", "zn2", "zn3", "zn4"],
        mode: "802.3ad",
        options: {
          lacp_rate: "fast",
          lacp_active: "on",
          ad_select: 1,
          ad_actor_sys_prio: 100,
          ad_actor_system: "02:00:00:00:00:01",
          ad_user_port_key: 7,
          min_links: 1,
          xmit_hash_policy: "layer3+4",
        },
      },
    },
  },
  "balance-tlb": {
    interfaces: sixPorts,
    bonds: {
      bond0: {
        ports: ["zn1", "zn2"],
        mode: "balance-tlb",
        options: { tlb_dynamic_lb: 0, lp_interval: 2, primary: "zn2" },
      },
    },
  },
  "balance-alb": {
    interfaces: sixPorts,
    bonds: { bond0: { ports: ["zn1", "zn2"], mode: "balance-alb", options: { all_slaves_active: 1 } } },
  },
  "pairs and all that lies on them": {
    interfaces: { ...sixPorts, spare: { mac: "52:54:00:00:00:aa", addresses: ["dhcp"], mtu: 9000 } },
    bonds: {
      ring: {
        pairs: [
          ["lan1", "zn1"],
          ["lan2", "zn2"],
        ],
        mtu: 9000,
        addresses: ["none"],
      },
      data: { ports: ["zn3", "zn4"] },
    },
    bridges: { br0: { ports: ["ring"] }, br1: { ports: ["data"], stp: true, addresses: ["10.9.0.1/16"] } },
    vlans: {
      storage: {
        parent: "br0",
        id: 30,
        addresses: ["10.3.0.1/24", "10.3.1.1/24", "fd00:3::1/64"],
        routes: [
          { to: "10.4.0.0/16", via: "10.3.0.254", metric: 50 },
          { to: "default", via: "fd00:3::ff" },
          { to: "10.5.0.0/16" },
        ],
      },
    },
  },
};
