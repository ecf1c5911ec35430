import { AppError } from "../../base/lib/errors.ts";
import { formatSubnet, type Subnet } from "../../base/lib/ipv4.ts";

/** Family and name of Provision's nftables table. */
export const natTable = "ip provision";

export type NatPlan = {
  /** The interface that faces the nodes. */
  device: string;
  subnets: readonly Subnet[];
  /** The interfaces on which Provision has enabled forwarding. */
  enabled: readonly string[];
};

/** Returns true if nft(8) reads the name literally when it is in quotes. */
export function isPlainInterfaceName(name: string): boolean {
  return /^[\w.@+=-]+$/.test(name);
}

/**
 * Returns the nft(8) script that replaces the table in one transaction. Its set `enabled` is the record of what to undo:
 * it outlives the head's process, and disappears with the kernel's settings at a reboot.
 */
export function renderRuleset({ device, subnets, enabled }: NatPlan): string {
  if (!isPlainInterfaceName(device))
    throw new AppError("environment", `nftables cannot match the interface name ${device}`, {
      hint: "rename the interface",
    });
  const nodes = `"${device}"`;
  const served = `{ ${subnets.map(formatSubnet).join(", ")} }`;
  const elements =
    enabled.length === 0 ? "" : ` elements = { ${enabled.map((name) => `"${name}"`).join(", ")} };`;
  // With br_netfilter, bridged frames also pass these chains. They enter and leave by the same interface.
  const guards = enabled
    .filter((name) => name !== device)
    .map((name) => `iifname "${name}" oifname != "${name}" drop`);
  return `add table ${natTable}
delete table ${natTable}
table ${natTable} {
  set nodes { type ifname; elements = { ${nodes} }; }
  set enabled { type ifname;${elements} }
  counter connections { }
  counter blocked { }
  chain forward {
    type filter hook forward priority filter; policy accept;
    ct state established,related accept
    ct status dnat accept
    iifname ${nodes} oifname ${nodes} accept
    iifname ${nodes} ip saddr ${served} ct state new accept
    iifname ${nodes} counter name "blocked" drop
    oifname ${nodes} counter name "blocked" drop
    ${guards.join("\n    ")}
  }
  chain postrouting {
    type nat hook postrouting priority srcnat; policy accept;
    iifname ${nodes} oifname != ${nodes} ip saddr ${served} counter name "connections" masquerade
  }
}
`;
}

/** What the kernel's copy of the table holds. */
export type TableState = { device: string | undefined; enabled: string[]; counters: Record<string, number> };

type Listing = {
  nftables: {
    set?: { name: string; elem?: string[] };
    counter?: { name: string; packets: number };
    chain?: { family: string; table: string; name: string; hook?: string; policy?: string };
    rule?: { expr: Record<string, { name?: string } | null>[] };
  }[];
};

/** Parses the output of `nft --json list table`. */
export function parseTable(json: string): TableState {
  const { nftables: items } = JSON.parse(json) as Listing;
  const elements = (name: string): string[] => items.find(({ set }) => set?.name === name)?.set?.elem ?? [];
  const counters = items.flatMap(({ counter }) =>
    counter === undefined ? [] : [[counter.name, counter.packets]],
  );
  return {
    device: elements("nodes")[0],
    enabled: elements("enabled"),
    counters: Object.fromEntries(counters) as TableState["counters"],
  };
}

/** Returns the chains in the output of `nft --json list chains` that see forwarded IPv4 packets, as family, table and name. */
export function parseForwardChains(json: string): string[][] {
  return (JSON.parse(json) as Listing).nftables.flatMap(({ chain }) =>
    chain?.hook === "forward" && ["ip", "inet"].includes(chain.family)
      ? [[chain.family, chain.table, chain.name]]
      : [],
  );
}

/** Returns true if the chain in the output of `nft --json list chain` blocks the packets that none of its conditional rules accepts. */
export function blocksByDefault(json: string): boolean {
  const { nftables: items } = JSON.parse(json) as Listing;
  const verdicts = items.flatMap(({ rule }) => {
    // iptables-nft stores REJECT as an `xt` statement.
    const statements = (rule?.expr ?? []).flatMap(
      (each) => each["xt"]?.name?.toLowerCase() ?? Object.keys(each),
    );
    const first = statements.find((name) => !["counter", "log", "comment"].includes(name)) ?? "";
    return ["accept", "drop", "reject"].includes(first) ? [first] : [];
  });
  // firewalld keeps the policy `accept`, and ends its chain with a rule that rejects everything.
  return (verdicts[0] ?? items.find(({ chain }) => chain)?.chain?.policy ?? "accept") !== "accept";
}
