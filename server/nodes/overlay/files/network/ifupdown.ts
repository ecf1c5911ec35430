import type { BondSetting } from "../../../../state/model/settings/bond-options.ts";
import { parsePartitionName } from "../../../../state/model/settings/words.ts";
import type { Templates } from "../../../../base/template/engine.ts";
import type { NetworkFile } from "./networkd.ts";
import type { Link, ResolvedNetwork } from "./resolved.ts";

/**
 * /etc/network/interfaces with ifenslave's and bridge-utils' words. `auto` stands in a file for each link (`interfaces.d`), since the
 * initrd takes away those of the links that carry the root.
 */
export function ifupdownFiles(templates: Templates, { links }: ResolvedNetwork): NetworkFile[] {
  const view = {
    links: links.map((link) => ({ name: link.name, stanzas: stanzasOf(link) })),
  };
  return [
    { name: "interfaces", text: templates.render("ifupdown.interfaces", view) },
    // In the order in which one can be made of the other. A port is brought up by what it is a port of.
    ...links
      .filter(({ kind, master }) => kind !== "port" || master === null)
      .map(({ name }, index) => ({
        name: `interfaces.d/provision-auto-${String(index).padStart(3, "0")}-${name}`,
        text: `auto ${name}\n`,
      })),
  ];
}

/** Renders a file for `interfaces.d` with interfaces whose drivers may load late. */
export function ifupdownHotplugFile(templates: Templates, { links }: ResolvedNetwork): string {
  const view = { links: links.map((link) => ({ name: link.name, stanzas: stanzasOf(link) })) };
  return templates.render("ifupdown.hotplug", view);
}

type Stanza = {
  family: "inet" | "inet6";
  method: "manual" | "dhcp" | "static";
  address: string | null;
  lines: { line: string }[];
};

/**
 * One for each address: ifupdown puts those of one name together, and is done with each before the next. So the first says what the
 * link is, and the last has the routes, whose gateways are reached by any of the addresses.
 */
function stanzasOf(link: Link): Stanza[] {
  const { dhcp, addresses } = link;
  const stanzas: Omit<Stanza, "lines">[] = [
    ...(dhcp ? [{ family: "inet", method: "dhcp", address: null } as const] : []),
    ...addresses.map(
      (address) => ({ family: address.includes(":") ? "inet6" : "inet", method: "static", address }) as const,
    ),
  ];
  const all = stanzas.length > 0 ? stanzas : [{ family: "inet", method: "manual", address: null } as const];
  return all.map((stanza, index) => {
    const lines = [
      ...(index === 0 ? [...kindLines(link), ...mtuLines(link)] : []),
      ...(index === all.length - 1 ? routeLines(link) : []),
    ];
    return { ...stanza, lines: lines.map((line) => ({ line })) };
  });
}

/** The method `dhcp` knows no `mtu`. Only by `up` is a bond there whose MTU could be set. */
function mtuLines({ name, dhcp, mtu }: Link): string[] {
  if (mtu === null) return [];
  return [dhcp ? `up ip link set dev ${name} mtu ${mtu}` : `mtu ${mtu}`];
}

function routeLines({ name, routes }: Link): string[] {
  return routes.map(({ to, via, metric }) => {
    const family = [to, via].some((text) => text?.includes(":") === true) ? " -6" : "";
    const gateway = via === undefined ? "" : ` via ${via}`;
    return `up ip${family} route replace ${to}${gateway} dev ${name}${metric === undefined ? "" : ` metric ${metric}`}`;
  });
}

function kindLines(link: Link): string[] {
  switch (link.kind) {
    case "port": {
      return [];
    }
    case "bond": {
      return bondLines(link.name, link.mode, link.ports, link.settings);
    }
    case "bridge": {
      const ports = link.ports.length === 0 ? "none" : link.ports.join(" ");
      return [
        `bridge_ports ${ports}`,
        `bridge_stp ${link.stp ? "on" : "off"}`,
        ...(link.stp ? [] : ["bridge_fd 0"]),
      ];
    }
    case "ipoib": {
      const { name, mode, partitions } = link;
      return [
        ...(mode === "connected" ? [`pre-up echo connected > /sys/class/net/${name}/mode`] : []),
        // Not `ip link add`: a partition that is created through netlink has no `mode` file.
        ...partitions.map(
          (each) =>
            `up [ -e /sys/class/net/${each} ] || echo ${parsePartitionName(each)?.key} > /sys/class/net/${name}/create_child`,
        ),
      ];
    }
    case "vlan": {
      const { name, parent, id } = link;
      const exists = `[ -e /sys/class/net/${name} ]`;
      return [
        `pre-up ${exists} || ip link add link ${parent} name ${name} type vlan id ${id}`,
        `post-down ${exists} && ip link del dev ${name} || :`,
      ];
    }
  }
}

/**
 * What ifenslave has no word for is written to the driver before it, into a bond that has its mode already, and miimon: the driver takes
 * no delay without it.
 */
function bondLines(
  name: string,
  mode: string,
  ports: readonly string[],
  settings: readonly BondSetting[],
): string[] {
  const own = settings.filter(({ ifenslave }) => !ifenslave);
  const made = [
    `mode ${mode}`,
    ...settings.flatMap((each) => (each.name === "miimon" ? `miimon ${each.value.toString()}` : [])),
  ];
  return [
    ...(own.length === 0
      ? []
      : [`pre-up [ -e /sys/class/net/${name} ] || ip link add dev ${name} type bond ${made.join(" ")}`]),
    ...own.flatMap(({ name: option, value }) =>
      (typeof value === "string" ? [value] : value.map((one) => `+${one}`)).map(
        (one) => `pre-up echo ${one} > /sys/class/net/${name}/bonding/${option}`,
      ),
    ),
    `bond-mode ${mode}`,
    ...settings
      .filter(({ ifenslave }) => ifenslave)
      .map(
        ({ name: option, value }) => `bond-${option} ${typeof value === "string" ? value : value.join(" ")}`,
      ),
    `bond-slaves ${ports.length === 0 ? "none" : ports.join(" ")}`,
  ];
}
