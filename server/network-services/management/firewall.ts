import { AppError } from "../../base/lib/errors.ts";
import { formatSubnet } from "../../base/lib/ipv4.ts";
import type { Config, ManagementNetwork } from "../../state/config/config.ts";
import { loadRuleset, readTable } from "../nat/kernel.ts";
import { isPlainInterfaceName } from "../nat/ruleset.ts";

/** This table is separate from that of NAT, because it is also needed when another program has made the head a router. */
export const managementTable = "inet provision_management";

/** How often the table is read, to update the counter and to notice a firewall reload that has flushed it. */
const tableCheckMs = 5000;

type Site = Pick<Config, "interface" | "networks" | "ports">;

/** Returns the nft(8) script that replaces the table in one transaction. `apiPort` is undefined while the API has no TCP listener. */
export function renderFirewall(
  site: Site,
  management: ManagementNetwork,
  apiPort: number | undefined,
): string {
  for (const name of [site.interface, management.interface])
    if (!isPlainInterfaceName(name))
      throw new AppError("environment", `nftables cannot match the interface name ${name}`, {
        hint: "rename the interface",
      });
  const { http, nfs, logs, tftp, bootServer } = site.ports;
  const [nodes, bmcs] = [`"${site.interface}"`, `"${management.interface}"`];
  const drop = 'counter name "blocked" drop';
  // Linux accepts a packet for any of its addresses on every interface, and NFS and the API are not bound to an interface.
  return `add table ${managementTable}
delete table ${managementTable}
table ${managementTable} {
  set nodes { type ifname; elements = { ${nodes} }; }
  counter blocked { }
  chain prerouting {
    type filter hook prerouting priority raw; policy accept;
    iifname ${nodes} ip daddr ${formatSubnet(management.subnet)} ${drop}
    iifname ${bmcs} ip daddr { ${site.networks.map(({ subnet }) => formatSubnet(subnet)).join(", ")} } ${drop}
  }
  chain forward {
    type filter hook forward priority filter; policy accept;
    iifname ${nodes} oifname ${bmcs} ${drop}
    iifname ${bmcs} oifname ${nodes} ${drop}
  }
  chain input {
    type filter hook input priority filter; policy accept;
    iifname ${bmcs} tcp dport { ${[...new Set([http, nfs, logs, apiPort ?? http])].join(", ")} } ${drop}
    iifname ${bmcs} udp dport { ${[...new Set([http, nfs, tftp, bootServer])].join(", ")} } ${drop}
  }
}
`;
}

/** Keeps the table loaded. It stays in the kernel when the head stops, so that a restart opens no gap. */
export class ManagementFirewall {
  counters: Readonly<Record<string, number>> = {};
  readonly #nft: string;
  #loaded: string | undefined;
  #checkedAtMs = -Infinity;

  constructor(nft: string) {
    this.#nft = nft;
  }

  /** Loads the script if it is new or its table is gone. Call it repeatedly, and never concurrently. */
  async update(script: string): Promise<void> {
    if (script === this.#loaded) {
      if (performance.now() - this.#checkedAtMs < tableCheckMs) return;
      const table = await readTable(this.#nft, managementTable);
      this.#checkedAtMs = performance.now();
      this.counters = table?.counters ?? {};
      if (table !== undefined) return;
      this.#loaded = undefined;
    }
    await loadRuleset(this.#nft, script);
    this.#loaded = script;
  }
}

/** Returns the nodes' interface of the head that loaded the table, or undefined if there is no table that this process can read. */
export async function firewallOwner(nft: string): Promise<string | undefined> {
  return (await readTable(nft, managementTable).catch(() => undefined))?.device;
}

export function removeFirewall(nft: string): Promise<void> {
  return loadRuleset(nft, `add table ${managementTable}\ndelete table ${managementTable}\n`);
}
