import type { Config } from "../../state/config/config.ts";
import { saidAddresses } from "../../state/inventory/validate/addresses.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import { bmcOf } from "../../state/model/settings/bmc.ts";
import { effectiveSettings } from "../../state/model/settings/effective.ts";

/** Returns what has an address apart from the BMC of `node`, such as `the switch sw1`. */
export type OwnerOf = (address: string, node: ClusterNode) => string | undefined;

type Owner = { name: string; bmcOf?: ClusterNode };

/** Collects the addresses that the configuration and the inventory name. A probe would miss the devices that are switched off. */
export function knownAddresses(
  { address: head, management, networks, switches }: Config,
  directory: Directory,
  memberAddresses: readonly string[],
): OwnerOf {
  const owners = new Map<string, Owner[]>();
  const add = (address: string | undefined, owner: Owner): void => {
    if (address === undefined) return;
    const earlier = owners.get(address) ?? [];
    // Two owners are enough for a lookup, because at least one of them is not the BMC that is being checked.
    if (earlier.length < 2) owners.set(address, [...earlier, owner]);
  };
  for (const address of [head, management?.address]) add(address, { name: "the head" });
  for (const address of memberAddresses) add(address, { name: "a head or of the witness" });
  for (const [name, { address }] of Object.entries(switches)) add(address, { name: `the switch ${name}` });
  add(management?.router, { name: "a router" });
  for (const { router, dns, cache } of networks) {
    add(router, { name: "a router" });
    for (const address of dns) add(address, { name: "a DNS server" });
    add(cache?.address, { name: "a rack cache" });
  }
  for (const node of directory.nodes()) {
    for (const { ip } of [node, ...saidAddresses(effectiveSettings(node, directory))])
      add(ip, { name: `the node ${node.name}` });
    add(bmcOf(node, directory).address, { name: `the BMC of ${node.name}`, bmcOf: node });
  }
  return (address, { id }) => owners.get(address)?.find((owner) => owner.bmcOf?.id !== id)?.name;
}
