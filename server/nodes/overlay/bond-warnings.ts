import { mapInSteps, type Steps } from "../../base/lib/steps.ts";
import type { Site } from "../../state/inventory/change.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import { networkOf } from "../../state/model/network.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import { resolveNetwork } from "./files/network/resolve.ts";

/** Warns about bonds with ARP monitoring that have no target. This is no error, because earlier releases accepted such settings. */
export function* bondWarnings(
  nodes: readonly ClusterNode[],
  directory: Directory,
  site: Site,
): Steps<string[]> {
  const found = yield* mapInSteps(nodes, (node) => {
    const settings = effectiveSettings(node, directory);
    const needsDefault = Object.values(settings.bonds ?? {}).some(
      ({ options = {} }) => "arp_interval" in options && !("arp_ip_target" in options),
    );
    if (!needsDefault) return [];
    const { links } = resolveNetwork(settings, {
      head: site.address,
      network: networkOf(node.ip, site.networks),
    });
    return links.flatMap((link) =>
      link.kind === "bond" && link.lacksTarget ? { bond: link.name, name: node.name } : [],
    );
  });
  return [...Map.groupBy(found.flat(), ({ bond }) => bond)].map(
    ([bond, some]) =>
      `the bond ${bond} is not in the head's subnet, so it uses miimon until you set bonds.${bond}.options.arp_ip_target (${namesText(some.map(({ name }) => name))})`,
  );
}
