import type { Mac } from "../../base/lib/mac.ts";
import type { Subject } from "./boot-event.ts";
import type { Directory } from "./directory.ts";
import type { ClusterNode, DiscoveredMachine } from "./node.ts";

/**
 * Identifies a machine in its boot URLs. `name` is the node's name, and is set only if the MAC address is not in the inventory. DHCP found
 * such a node by its UUID, client identifier or switch port, but TFTP and HTTP requests do not contain these.
 */
export type BootIdentity = { mac: Mac; name?: string };

/** Returns the boot identity of a NIC. `node` is the node that DHCP matched it to. */
export function identityOf(mac: Mac, node: ClusterNode | undefined): BootIdentity {
  return node === undefined || node.macs.includes(mac) ? { mac } : { mac, name: node.name };
}

/** Returns the fields that identify the machine in a boot event. */
export function subjectOf(mac: Mac, node: ClusterNode | undefined): Subject {
  return node === undefined ? { mac } : { mac, nodeId: node.id };
}

/** Returns the node that a discovered machine's identifiers match. Returns undefined if they match no node, or several. */
export function nodeOfSeen(
  { mac, uuid, relayPort }: DiscoveredMachine,
  directory: Directory,
): ClusterNode | undefined {
  const nodes = [
    directory.byMac(mac),
    uuid === undefined ? undefined : directory.byIdentifier(uuid),
    relayPort === undefined ? undefined : directory.byIdentifier(relayPort),
  ].filter((node) => node !== undefined);
  return nodes.every((node) => node === nodes[0]) ? nodes[0] : undefined;
}

/** Returns the node with this identity. Returns undefined if none matches, or if the MAC and the name match different nodes. */
export function nodeOfIdentity({ mac, name }: BootIdentity, directory: Directory): ClusterNode | undefined {
  const byPort = directory.byMac(mac);
  const byName = name === undefined ? undefined : directory.byName(name);
  return byPort === undefined || byName === undefined || byPort === byName ? (byName ?? byPort) : undefined;
}
