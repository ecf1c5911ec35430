import { type Ipv4, ipv4FromNumber, ipv4ToNumber, type Subnet, subnetContains } from "../../base/lib/ipv4.ts";
import { reconcile } from "../../base/lib/reconcile.ts";

/** These change while the server runs: the allowed clients, the number of connections, and the mount points of root files. */
export type NfsClients = { subnets: readonly Subnet[]; connections: number; roots?: readonly string[] };

/** What the NFS server needs to know about the inventory. */
export type NfsNodes = {
  /** Returns the revisions that `addresses` and `count` depend on. */
  inputs: () => readonly unknown[];
  addresses: () => readonly Ipv4[];
  count: () => number;
  /** Returns true if a node may have an export mounted. */
  anyRunning: () => boolean;
};

export type ClientConfig = {
  address: Ipv4;
  networks: readonly { subnet: Subnet }[];
  nfs: { clients: "nodes" | "subnet" };
  boot: { natAddresses: readonly Subnet[] };
};

/** A node has one connection, and leaves a dead one behind when it is reset. The rest is for probes and late additions. */
const connectionsPerNode = 2;
const spareConnections = 64;

export const nodeCountOf = ({ connections }: NfsClients): number =>
  (connections - spareConnections) / connectionsPerNode;

const noRoots: readonly string[] = [];

/** Returns a function that returns the current clients. It returns the same object for as long as they are unchanged. */
export function trackClients(
  config: ClientConfig,
  nodes: NfsNodes,
  roots: () => readonly string[] = () => noRoots,
): () => NfsClients {
  const distinct = reconcile({
    inputs: (clients: NfsClients) => [JSON.stringify(clients)],
    run: (clients) => clients,
  });
  return reconcile({
    inputs: () => [...nodes.inputs(), roots()],
    run: () => distinct({ ...clientsOf(config, nodes), ...(roots().length > 0 && { roots: roots() }) }),
  });
}

function clientsOf({ address, networks, nfs, boot }: ClientConfig, nodes: NfsNodes): NfsClients {
  const served = networks.map(({ subnet }) => subnet);
  const isServed = (ip: Ipv4): boolean => served.some((subnet) => subnetContains(subnet, ip));
  // The head is a client for its health check. Only root can use the privileged source port that the exports require.
  const allowed =
    nfs.clients === "subnet" ? served : coveringSubnets([address, ...nodes.addresses().filter(isServed)]);
  const nat = boot.natAddresses.filter(
    (each) => !allowed.some(({ base, bits }) => base === each.base && bits === each.bits),
  );
  return {
    subnets: [...allowed, ...nat],
    connections: nodes.count() * connectionsPerNode + spareConnections,
  };
}

/** Returns the fewest subnets that contain exactly these addresses. Both servers search their client list linearly. */
export function coveringSubnets(addresses: readonly Ipv4[]): Subnet[] {
  const blocks: { first: number; size: number }[] = [];
  let previous = -1;
  for (const number of Uint32Array.from(addresses, (ip) => ipv4ToNumber(ip)).sort()) {
    if (number === previous) continue;
    previous = number;
    let block = { first: number, size: 1 };
    for (let last = blocks.at(-1); last !== undefined; last = blocks.at(-1)) {
      const isLowerHalf = last.first % (2 * last.size) === 0 && last.first + last.size === block.first;
      if (!isLowerHalf || last.size !== block.size) break;
      blocks.pop();
      block = { first: last.first, size: 2 * last.size };
    }
    blocks.push(block);
  }
  return blocks.map(({ first, size }) => ({ base: ipv4FromNumber(first), bits: 32 - Math.log2(size) }));
}
