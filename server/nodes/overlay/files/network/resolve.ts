import { parseIpv4 } from "../../../../base/lib/ipv4.ts";
import { parseIpv6 } from "../../../../base/lib/ipv6.ts";
import { parseMac } from "../../../../base/lib/mac.ts";
import {
  defaultBondMode,
  readBondOptions,
  withDefaults,
} from "../../../../state/model/settings/bond-options.ts";
import type {
  Bond,
  Bridge,
  EffectiveSettings,
  Interface,
  LinkAddressing,
  Route,
  Vlan,
} from "../../../../state/model/settings/settings.ts";
import { withMonitoring } from "./bond-monitoring.ts";
import type { Link, NetworkInput, PortWhere, ResolvedNetwork } from "./resolved.ts";

/**
 * A name that a link can have: Linux takes up to 15 characters and nearly any; names become parts of paths, of lines of
 * configuration and of shell words here, so these are all.
 */
const linkName = /^[a-z][a-z0-9_.-]{0,14}$/i;

type Described = {
  interfaces: Record<string, Interface>;
  bonds: Record<string, Bond>;
  bridges: Record<string, Bridge>;
  vlans: Record<string, Vlan>;
};

/**
 * The network that a node's settings describe. Total: settings are checked when they are set, and what is wrong all the same (a
 * port that is not there, a VLAN in a circle) is left out, since a node has to come up with whatever is left.
 */
export function resolveNetwork(settings: EffectiveSettings, input: NetworkInput): ResolvedNetwork {
  const described = namedOf(settings);
  const masters = mastersOf(described);
  const made = [
    ...Object.entries(described.interfaces).flatMap(([name, port]) => portOf(name, port)),
    ...Object.entries(described.bonds).map(([name, bond]) => bondOf(name, bond, masters)),
    ...Object.entries(described.bridges).map(([name, bridge]) => bridgeOf(name, bridge, masters)),
    ...Object.entries(described.vlans).flatMap(([name, vlan]) => vlanOf(name, vlan, described)),
  ];
  const links = withoutOrphans(made).map((link): Link => {
    const master = masters.get(link.name) ?? null;
    const vlans = made.flatMap((other) =>
      other.kind === "vlan" && other.parent === link.name ? other.name : [],
    );
    // A port's addresses are its master's business.
    return master === null
      ? { ...link, master, vlans }
      : { ...link, master, vlans, addressing: "none", dhcp: false, addresses: [], routes: [] };
  });
  const renderer = settings.network?.renderer ?? "networkd";
  return withMonitoring({ renderer, links: inOrderOfMaking(links) }, input);
}

/** What the described ports are called: those that the description says where to find. */
export function portNames(settings: EffectiveSettings): string[] {
  return Object.entries(namedOf(settings).interfaces).flatMap(([name, port]) =>
    whereOf(port) === undefined ? [] : name,
  );
}

/** Every link behind those that it is made of. */
function inOrderOfMaking(links: readonly Link[]): Link[] {
  const ordered = new Set<Link>();
  const begun = new Set<Link>();
  const place = (link: Link): void => {
    if (begun.has(link)) return; // or it goes in circles
    begun.add(link);
    const below = "ports" in link ? link.ports : link.kind === "vlan" ? [link.parent] : [];
    for (const part of links) if (below.includes(part.name)) place(part);
    ordered.add(link);
  };
  for (const link of links) place(link);
  return [...ordered];
}

/** A link before it is known what hangs on it. */
type Made = Link & { master: null; vlans: readonly [] };

const alone = { master: null, vlans: [] } as const;

/** Of a name that is described twice the first kind has it. */
function namedOf(settings: EffectiveSettings): Described {
  const taken = new Set<string>(["lo"]);
  const named = <T>(section: Readonly<Record<string, T>> = {}): Record<string, T> =>
    Object.fromEntries(
      Object.entries(section).filter(([name]) => {
        if (!linkName.test(name) || taken.has(name)) return false;
        taken.add(name);
        return true;
      }),
    );
  return {
    interfaces: named(settings.interfaces),
    bonds: named(settings.bonds),
    bridges: named(settings.bridges),
    vlans: named(settings.vlans),
  };
}

type Masters = ReadonlyMap<string, { kind: "bond" | "bridge"; name: string }>;

/** Of which bond or bridge each link is a port: of the first that lists it. */
function mastersOf({ interfaces, bonds, bridges, vlans }: Described): Masters {
  const masters = new Map<string, { kind: "bond" | "bridge"; name: string }>();
  for (const [name, bond] of Object.entries(bonds)) {
    for (const port of portsOf(bond))
      if (Object.hasOwn(interfaces, port) && !masters.has(port)) masters.set(port, { kind: "bond", name });
  }
  for (const [name, { ports = [] }] of Object.entries(bridges)) {
    for (const port of ports) {
      const known = [interfaces, bonds, vlans].some((section) => Object.hasOwn(section, port));
      if (known && !masters.has(port)) masters.set(port, { kind: "bridge", name });
    }
  }
  return masters;
}

function portsOf({ ports, pairs = [] }: Bond): readonly string[] {
  return ports ?? pairs.flat();
}

function membersOf(name: string, listed: readonly string[], masters: Masters): string[] {
  return [...new Set(listed)].filter((port) => masters.get(port)?.name === name);
}

function portOf(name: string, port: Interface): Made[] {
  const where = whereOf(port);
  return where === undefined ? [] : [{ name, kind: "port", where, ...addressingOf(port), ...alone }];
}

function whereOf({ mac, pci, card, port }: Interface): PortWhere | undefined {
  const parsed = mac === undefined ? undefined : parseMac(mac);
  if (parsed !== undefined) return { by: "mac", mac: parsed };
  if (pci !== undefined && /^[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]$/i.test(pci))
    return {
      by: "pci",
      address: pci.toLowerCase(),
      ...(port !== undefined && isWhole(port, 1, 99) && { port }),
    };
  if (card !== undefined && /^[a-z][a-z0-9]{0,30}$/.test(card) && port !== undefined && isWhole(port, 1, 99))
    return { by: "card", card, port };
  return undefined;
}

function bondOf(name: string, bond: Bond, masters: Masters): Made {
  const { mode = defaultBondMode } = bond;
  const ports = membersOf(name, portsOf(bond), masters);
  const { settings } = readBondOptions(bond, ports);
  const primary = bond.ports === undefined ? ports[0] : undefined;
  return {
    name,
    kind: "bond",
    mode,
    ports,
    settings: withDefaults(settings, mode, { primary }),
    ...addressingOf(bond),
    ...alone,
  };
}

function bridgeOf(name: string, bridge: Bridge, masters: Masters): Made {
  const ports = membersOf(name, bridge.ports ?? [], masters);
  return { name, kind: "bridge", ports, stp: bridge.stp ?? false, ...addressingOf(bridge), ...alone };
}

function vlanOf(name: string, vlan: Vlan, { interfaces, bonds, bridges }: Described): Made[] {
  const { parent = "", id = 0 } = vlan;
  const known = [interfaces, bonds, bridges].some((section) => Object.hasOwn(section, parent));
  if (!known || !isWhole(id, 1, 4094)) return [];
  return [{ name, kind: "vlan", parent, id, ...addressingOf(vlan), ...alone }];
}

/** Without VLANs whose parent has been left out, and without what was left out among ports. */
function withoutOrphans(links: readonly Made[]): readonly Made[] {
  const names = new Set(links.map(({ name }) => name));
  return links
    .filter((link) => link.kind !== "vlan" || names.has(link.parent))
    .map((link) =>
      "ports" in link ? { ...link, ports: link.ports.filter((port) => names.has(port)) } : link,
    );
}

export function addressingOf({
  addresses,
  mtu,
  routes = [],
}: LinkAddressing): Pick<Link, "addressing" | "dhcp" | "addresses" | "mtu" | "routes"> {
  const listed = addresses ?? [];
  const fixed = listed.filter(isPrefix);
  const dhcp = listed.includes("dhcp");
  return {
    addressing: addresses === undefined ? "unsaid" : dhcp || fixed.length > 0 ? "said" : "none",
    dhcp,
    addresses: fixed,
    mtu: mtu !== undefined && isWhole(mtu, 68, 65_535) ? mtu : null,
    routes: routes.filter(isRoute),
  };
}

/** `10.2.0.1/24`, `fd00::1/64` */
function isPrefix(text: string): boolean {
  const [, address = "", bits = ""] = /^([^/]+)\/(\d{1,3})$/.exec(text) ?? [];
  if (parseIpv4(address) !== undefined) return Number(bits) <= 32;
  return parseIpv6(address) !== undefined && Number(bits) <= 128;
}

function isRoute({ to, via, metric }: Route): boolean {
  const gateway = via === undefined || parseIpv4(via) !== undefined || parseIpv6(via) !== undefined;
  const weight = metric === undefined || isWhole(metric, 0, 0xffffffff);
  return (to === "default" || isPrefix(to)) && gateway && weight;
}

function isWhole(value: number, least: number, most: number): boolean {
  return Number.isInteger(value) && value >= least && value <= most;
}
