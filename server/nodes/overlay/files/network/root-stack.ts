import type { Link, ResolvedNetwork } from "./resolved.ts";

/** What has to be up for a port that booted: the link with the address, and all links that hang together with it. */
export type RootStack = { port: string; root: Link; links: readonly Link[] };

/**
 * For every port by which the node may boot: the link that carries the root then. Firmware speaks untagged, so that is what the port
 * is at last a part of: itself, its bond, the bridge above. Where that is to have no address, it is a VLAN on it that has one. A port without
 * such a link has no stack: the node then comes up by the bare port.
 */
export function rootStacks({ links }: ResolvedNetwork): readonly RootStack[] {
  const byName = new Map(links.map((link) => [link.name, link]));
  return links
    .filter(({ kind }) => kind === "port")
    .flatMap((port) => {
      const root = rootOf(port, byName);
      return root === undefined ? [] : [{ port: port.name, root, links: componentOf(port, byName) }];
    });
}

function rootOf(port: Link, byName: ReadonlyMap<string, Link>): Link | undefined {
  const way = upwards(port, byName);
  const top = way.at(-1);
  if (top !== undefined && top.addressing !== "none") return top;
  const tagged = way.flatMap(({ vlans }) => vlans).map((name) => topOf(name, byName));
  return (
    tagged.find((link) => link?.addressing === "said") ?? tagged.find((link) => link?.addressing === "unsaid")
  );
}

function topOf(name: string, byName: ReadonlyMap<string, Link>): Link | undefined {
  const link = byName.get(name);
  return link === undefined ? undefined : upwards(link, byName).at(-1);
}

/** A link, its master, that one's master. */
function upwards(link: Link, byName: ReadonlyMap<string, Link>): Link[] {
  const way: Link[] = [];
  for (let at: Link | undefined = link; at !== undefined && !way.includes(at);) {
    way.push(at);
    at = at.master === null ? undefined : byName.get(at.master.name);
  }
  return way;
}

/** All that is connected with a port: what it is a part of, the other parts of that, and VLANs. */
function componentOf(port: Link, byName: ReadonlyMap<string, Link>): Link[] {
  const found = new Set<Link>([port]);
  for (const link of found) {
    const neighbours = [
      ...(link.master === null ? [] : [link.master.name]),
      ...link.vlans,
      ...("ports" in link ? link.ports : []),
      ...(link.kind === "vlan" ? [link.parent] : []),
    ];
    for (const name of neighbours) {
      const neighbour = byName.get(name);
      if (neighbour !== undefined) found.add(neighbour);
    }
  }
  return [...byName.values()].filter((link) => found.has(link));
}
