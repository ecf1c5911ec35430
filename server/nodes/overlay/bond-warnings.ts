import type { Site } from "../../state/inventory/change.ts";
import type { Directory } from "../../state/model/directory.ts";
import { namesText } from "../../state/model/names-text.ts";
import { networkOf } from "../../state/model/network.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { bootNic } from "../../state/model/settings/boot-nic.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";
import type { EffectiveSettings } from "../../state/model/settings/settings.ts";
import { resolveNetwork } from "./files/network/resolve.ts";

/** Warns about bonds that will not work as their settings suggest. These are no errors, because earlier releases accepted such settings. */
export function bondWarnings(nodes: readonly ClusterNode[], directory: Directory, site: Site): string[] {
  const found = nodes.map((node) => {
    const settings = effectiveSettings(node, directory);
    const texts = [...missingTargets(settings, node, site), ...missingBootNic(settings)];
    return texts.map((text) => ({ text, name: node.name }));
  });
  return [...Map.groupBy(found.flat(), ({ text }) => text)].map(
    ([text, some]) => `${text} (${namesText(some.map(({ name }) => name))})`,
  );
}

function missingTargets(settings: EffectiveSettings, { ip }: ClusterNode, site: Site): string[] {
  const needsDefault = Object.values(settings.bonds ?? {}).some(
    ({ options = {} }) => "arp_interval" in options && !("arp_ip_target" in options),
  );
  if (!needsDefault) return [];
  const { links } = resolveNetwork(settings, { head: site.address, network: networkOf(ip, site.networks) });
  return links
    .filter((link) => link.kind === "bond" && link.lacksTarget)
    .map(
      ({ name }) =>
        `the bond ${name} is not in the head's subnet, so it uses miimon until you set bonds.${name}.options.arp_ip_target`,
    );
}

/** The initrd gives each NIC one name, so a bond cannot select the NIC that is `boot0` by its card and port. */
function missingBootNic({ interfaces = {}, bonds = {} }: EffectiveSettings): string[] {
  const portsOf = ({ ports, pairs = [] }: (typeof bonds)[string]): readonly string[] => ports ?? pairs.flat();
  const isBonded = Object.values(bonds).some((bond) => portsOf(bond).includes(bootNic));
  if (interfaces[bootNic]?.mac === undefined || isBonded) return [];
  return Object.entries(bonds)
    .filter(([, { addresses }]) => addresses?.includes("dhcp") ?? true)
    .filter(([, bond]) => portsOf(bond).some((port) => interfaces[port]?.mac === undefined))
    .map(
      ([name]) =>
        `the boot NIC is in use as ${bootNic}, so it cannot be a member of the bond ${name}; to bond it, move the settings that name ${bootNic} to ${name}`,
    );
}
