import type { Templates } from "../../../../base/template/engine.ts";
import type { NetworkFile } from "./networkd.ts";
import type { Link, ResolvedNetwork } from "./resolved.ts";

/** A keyfile for every link (nm-settings-keyfile(5)); the names of bonding options are the driver's there. */
export function networkManagerFiles(templates: Templates, { links }: ResolvedNetwork): NetworkFile[] {
  return links.map((link) => ({
    name: `provision-${link.name}.nmconnection`,
    text: templates.render("networkmanager.nmconnection", viewOf(link)),
  }));
}

function viewOf(link: Link): object {
  return {
    name: link.name,
    type: link.kind === "port" ? "ethernet" : link.kind === "ipoib" ? "infiniband" : link.kind,
    master: link.master,
    mtu: link.kind === "ipoib" ? null : link.mtu,
    infiniband:
      link.kind === "ipoib"
        ? {
            mode: link.mode,
            mtu: link.mtu,
            parent: link.partition?.parent ?? null,
            key: Number(link.partition?.key ?? 0),
          }
        : null,
    bond:
      link.kind === "bond"
        ? {
            mode: link.mode,
            options: link.settings
              .filter(({ networkManager }) => networkManager)
              .map(({ name, value }) => ({
                name,
                value: typeof value === "string" ? value : value.join(","),
              })),
          }
        : null,
    bridge: link.kind === "bridge" ? { stp: String(link.stp) } : null,
    vlan: link.kind === "vlan" ? { id: link.id, parent: link.parent } : null,
    // A port's addresses are its master's: it has no such sections.
    families: link.master === null ? [familyOf(link, "ipv4"), familyOf(link, "ipv6")] : [],
  };
}

function familyOf(link: Link, name: "ipv4" | "ipv6"): object {
  const mine = (text: string | undefined): boolean => text?.includes(":") === (name === "ipv6");
  const addresses = link.addresses.filter(mine);
  const dhcp = link.dhcp && name === "ipv4";
  // `default` is of the gateway's family; without one it is IPv4's.
  const routes = link.routes.filter(({ to, via }) => mine(to === "default" ? (via ?? "") : to));
  const lines = [
    ...(dhcp && link.kind !== "ipoib" ? ["dhcp-client-id=mac"] : []),
    ...addresses.map((address, index) => `address${index + 1}=${address}`),
    ...routes.map(({ to, via, metric }, index) => {
      const destination = to === "default" ? (name === "ipv6" ? "::/0" : "0.0.0.0/0") : to;
      const gateway = via ?? (metric === undefined ? undefined : name === "ipv6" ? "::" : "0.0.0.0");
      return `route${index + 1}=${[destination, gateway, metric].filter((part) => part !== undefined).join(",")}`;
    }),
  ];
  const method = dhcp ? "auto" : addresses.length > 0 ? "manual" : "disabled";
  return { name, method, lines: lines.map((line) => ({ line })) };
}
