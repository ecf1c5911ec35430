import type { ValidationError } from "../lib/errors.ts";
import { clientIdText, relayPortText } from "../model/machine-identity.ts";
import type { ClusterNode } from "../model/node.ts";

/** Ports, identifiers, machine ids and addresses that two nodes of a whole inventory would share, told of the later one. */
export function sharedFaults(nodes: readonly ClusterNode[]): ValidationError[] {
  const owners = new Map<string, string>();
  const faults: ValidationError[] = [];
  for (const node of nodes) {
    const { name } = node;
    const claim = (path: readonly string[], what: string): void => {
      const owner = owners.get(what);
      if (owner === undefined) owners.set(what, name);
      else {
        const message = owner === name ? `${what} is there twice` : `${what} is ${owner}'s already`;
        faults.push({ path: ["node", name, ...path], message });
      }
    };
    for (const [at, mac] of node.macs.entries()) claim(["macs", String(at)], `MAC ${mac}`);
    if (node.ip !== "") claim(["ip"], `address ${node.ip}`);
    if (node.uuid !== undefined) claim(["uuid"], `UUID ${node.uuid}`);
    for (const [at, id] of (node.clientIds ?? []).entries())
      claim(["clientIds", String(at)], `client identifier ${clientIdText(id)}`);
    if (node.relayPort !== undefined) claim(["relayPort"], `relay port ${relayPortText(node.relayPort)}`);
    claim(["machineId"], `machine id ${node.machineId}`);
  }
  return faults;
}
