import pLimit from "p-limit";
import { subnetContains, type Subnet } from "../../base/lib/ipv4.ts";
import type { LeaseStore } from "../../netboot/dhcp/lease-writer.ts";
import type { DhcpServerOptions } from "../../netboot/dhcp/server.ts";
import type { Config, ManagementNetwork } from "../../state/config/config.ts";
import { readOptionValue } from "../../state/dhcp-options/option-text.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { Lease } from "../../state/model/node.ts";

/** Returns the configuration of the management network's DHCP server, which names no boot file and none of the nodes' options. */
export function managementDhcpConfig(
  config: Config,
  management: ManagementNetwork,
): DhcpServerOptions["config"] {
  const { address, subnet, pool = [], router } = management;
  const { dhcp, ports, domain, networkServices, loader } = config;
  const [{ leaseSeconds, dns: siteDns }] = config.networks;
  const dns = networkServices.dns ? [address] : router === undefined ? [] : siteDns;
  const ntp = readOptionValue("ntp-servers", address);
  const network = { subnet, wire: management.interface, pools: pool, dns, domain, leaseSeconds, options: [] };
  return {
    interface: management.interface,
    address,
    ports,
    dhcp,
    networks: [router === undefined ? network : { ...network, router }],
    options: networkServices.ntp && "option" in ntp ? [ntp.option] : [],
    authoritative: config.authoritative,
    unknownMachines: "address",
    loaderFor: () => loader,
  };
}

/** Returns the inventory without the identifiers that a BMC shares with its node, such as the UUID. */
export function byMacOnly(directory: Directory): Directory {
  return { ...directory, byIdentifier: () => undefined };
}

/**
 * Divides the lease store between the two DHCP servers. The store takes one call at a time, and needs the leases of both
 * when it rewrites its file.
 */
export function splitLeaseStore(
  store: LeaseStore,
  subnet: Subnet,
): Record<"nodes" | "management", LeaseStore> {
  const serially = pLimit(1);
  let tables: Record<"nodes" | "management", Iterable<Lease>> | undefined;
  const load = async (): Promise<NonNullable<typeof tables>> => {
    const { nodes = [], management = [] } = Object.groupBy(await store.loadLeases(), ({ ip }) =>
      subnetContains(subnet, ip) ? "management" : "nodes",
    );
    return { nodes, management };
  };
  const all = {
    *[Symbol.iterator]() {
      yield* tables?.nodes ?? [];
      yield* tables?.management ?? [];
    },
  };
  const part = (name: "nodes" | "management"): LeaseStore => ({
    loadLeases: () => serially(async () => [...(tables ??= await load())[name]]),
    saveLeases: (leases, own) =>
      serially(async () => {
        (tables ??= await load())[name] = own;
        await store.saveLeases(leases, all);
      }),
  });
  return { nodes: part("nodes"), management: part("management") };
}
