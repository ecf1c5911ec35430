import { type Ipv4, subnetContains } from "../../base/lib/ipv4.ts";
import { connectionsTo } from "../../base/net/tcp-takeover.ts";
import type { Config } from "../../state/config/config.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { UpgradeStep } from "../../state/model/responses/head.ts";

type Deps = { config: Config; addresses: { systemAddresses: () => readonly Ipv4[] } };

/** Names the machines that are connected to the NFS server without being nodes. A mount stays connected after it has lost its access. */
export async function refusedNfsClients({ config, addresses }: Deps): Promise<UpgradeStep[]> {
  const { address, nfs, ports, boot, file } = config;
  if (nfs.backend === "none" || nfs.clients !== "nodes") return [];
  const connected = (await connectionsTo(address)).flatMap(([port, ip]) => (port === ports.nfs ? ip : []));
  const refused = [...new Set(connected).difference(new Set(addresses.systemAddresses()))].filter(
    (ip) => !boot.natAddresses.some((subnet) => subnetContains(subnet, ip)),
  );
  if (refused.length === 0) return [];
  return [
    {
      name: "nfs clients",
      message: `connected to the NFS server, but refused because only nodes can mount its exports: ${namesText(refused)}`,
      hint: `add each machine that needs them as a node with the setting boot=local, or set nfs.clients to subnet in ${file}`,
    },
  ];
}
