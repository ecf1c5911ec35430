import type { Templates } from "../../../../base/template/engine.ts";
import type { Link, ResolvedNetwork } from "./resolved.ts";
import { rootStacks } from "./root-stack.ts";

/** A rendered file; where it goes is its renderer's business. */
export type NetworkFile = { name: string; text: string };

/**
 * A `.netdev` for every link that has to be made, a `.network` for all, and for each link that may carry the root what it is in addition then
 * (`root-NAME.conf`, a drop-in of its `.network`). Which one does is known on the node, once it is known by which port it booted. `.link` files, which name the
 * ports, are written there as well: where a card sits is only seen there.
 */
export function networkdFiles(templates: Templates, network: ResolvedNetwork): NetworkFile[] {
  const roots = new Map(rootStacks(network).map(({ root }) => [root.name, root]));
  return [
    ...network.links.flatMap((link) => filesOf(templates, link, network)),
    ...[...roots.values()].map((root) => ({
      name: `root-${root.name}.conf`,
      text: templates.render("networkd.root", {
        name: root.name,
        dhcp: root.dhcp || root.addressing === "unsaid",
        takesMtu: takesMtu(root),
      }),
    })),
  ];
}

function filesOf(templates: Templates, link: Link, network: ResolvedNetwork): NetworkFile[] {
  const stem = `20-provision-${link.name}`;
  const made = link.kind === "ipoib" ? link.partition !== null : link.kind !== "port";
  return [
    ...(made
      ? [{ name: `${stem}.netdev`, text: templates.render("networkd.netdev", netdevView(link)) }]
      : []),
    { name: `${stem}.network`, text: templates.render("networkd.network", networkView(link, network)) },
  ];
}

function netdevView(link: Link): object {
  return {
    name: link.name,
    kind: link.kind,
    bond:
      link.kind === "bond"
        ? { mode: link.mode, options: link.settings.flatMap(({ networkd }) => networkd ?? []) }
        : null,
    // Without STP the delay would only hold packets back (15 s).
    bridge: link.kind === "bridge" ? { stp: link.stp ? "yes" : "no", atOnce: !link.stp } : null,
    vlan: link.kind === "vlan" ? { id: link.id } : null,
    ipoib: link.kind === "ipoib" ? { key: link.partition?.key ?? null, mode: link.mode } : null,
  };
}

function networkView(link: Link, { links }: ResolvedNetwork): object {
  return {
    name: link.name,
    mtu: link.mtu,
    dhcp: link.dhcp,
    takesMtu: takesMtu(link),
    master:
      link.master === null
        ? null
        : {
            name: link.master.name,
            isBond: link.master.kind === "bond",
            primary: isPrimary(link, links),
          },
    vlans: link.vlans.map((name) => ({ name })),
    partitions: link.kind === "ipoib" ? link.partitions.map((name) => ({ name })) : [],
    addresses: link.addresses.map((address) => ({ address })),
    routes: link.routes.map(({ to, via, metric }) => ({
      to: to === "default" ? (via?.includes(":") === true ? "::/0" : "0.0.0.0/0") : to,
      via: via ?? null,
      metric: metric ?? null,
    })),
  };
}

/**
 * Whether DHCP says its MTU. A bridge would drop what is too large for its ports, and has the MTU of those by itself. Some drivers reset a link for it:
 * one that carries the root has it from the initrd, and networkd leaves alone what is right when the system takes over.
 */
function takesMtu({ kind, mtu }: Link): boolean {
  return kind !== "bridge" && mtu === null;
}

/** systemd.network(5) says at the port what the driver says at the bond. */
function isPrimary(port: Link, links: readonly Link[]): boolean {
  const bond = links.find(({ name, kind }) => kind === "bond" && name === port.master?.name);
  return (
    bond?.kind === "bond" &&
    bond.settings.some(({ name, value }) => name === "primary" && value === port.name)
  );
}
