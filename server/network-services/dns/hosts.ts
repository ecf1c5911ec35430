import { type Ipv4, isIpv4 } from "../../base/lib/ipv4.ts";
import { type Ip, type Ipv6, isLinkLocal } from "../../base/lib/ipv6.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { DnsRecord } from "../../state/model/dns-records.ts";
import { staticAddresses } from "../../state/model/node-addresses.ts";
import { bmcNamedAddress, type NamedAddress, namedAddresses } from "../../state/model/node-names.ts";
import { type ClusterNode, isNodeName, nameClash } from "../../state/model/node.ts";
import type { RunningNodes } from "../../state/model/running-nodes.ts";
import type { SiteRecords } from "./site-records.ts";

/** The host names that the head knows, in lower case and without the domain. */
export type Hosts = {
  /** Returns an empty list for an unknown name, and the target's addresses for an alias. */
  addressesOf: (name: string) => readonly Ip[];
  /** Returns the name of an address of the head, a node or a lease. */
  nameOf: (address: Ip) => string | undefined;
  /** Returns the site's record for a name, unless the head or a node has that name. */
  recordOf: (name: string) => DnsRecord | undefined;
  records: SiteRecords;
};

/** The host names that DHCP clients have sent for their current pool leases. */
type LeaseNames = {
  addressOf: (name: string, nowMs: number) => Ipv4 | undefined;
  nameOf: (address: Ipv4, nowMs: number) => string | undefined;
};

export type HostSources = {
  head: { name: string; addresses: readonly Ip[] };
  directory: Directory;
  runningNodes: () => RunningNodes;
  records: SiteRecords;
  /** Returns undefined in proxy mode. */
  leases: () => LeaseNames | undefined;
  nowMs: () => number;
};

/** Clients use these names to find a proxy or a router, so no unknown machine may claim them. */
const discoveryNames: ReadonlySet<string> = new Set(["wpad", "isatap"]);

/** Looks names up in the live inventory and leases. The order of precedence is: head, nodes, the site's records, leases. */
export class LiveHosts implements Hosts {
  readonly records: SiteRecords;
  readonly #sources: HostSources;
  /** Names by address, for the addresses that the inventory does not index itself. */
  #otherAddresses: ReadonlyMap<Ip, string> = new Map();
  #indexedRevision = -1;

  constructor(sources: HostSources) {
    this.#sources = sources;
    this.records = sources.records;
  }

  addressesOf(name: string): readonly Ip[] {
    const { leases, nowMs } = this.#sources;
    const own = this.#inventoryAddressesOf(name);
    if (own.length > 0) return own;
    const record = this.records.get(name);
    if (record?.cname !== undefined) return this.addressesOf(record.cname);
    if (record !== undefined) return record.addresses ?? [];
    const leased = leases()?.addressOf(name, nowMs());
    return leased !== undefined && mayBeLeased(name) && this.#nodeNamed(name) === undefined ? [leased] : [];
  }

  nameOf(address: Ip): string | undefined {
    const { head, directory, runningNodes, leases, nowMs } = this.#sources;
    if (head.addresses.includes(address)) return head.name;
    const running = runningNodes();
    const node = isIpv4(address)
      ? (directory.byId(running.idAt(address) ?? -1) ?? directory.byIp(address))
      : undefined;
    if (node !== undefined) return running.of(node).ip === address ? running.namesOf(node)[0] : undefined;
    this.#refreshIndex();
    const name =
      this.#otherAddresses.get(address) ?? (isIpv4(address) ? leases()?.nameOf(address, nowMs()) : undefined);
    // A DHCP client can send the name of another host.
    return name !== undefined && this.addressesOf(name).includes(address) ? name : undefined;
  }

  recordOf(name: string): DnsRecord | undefined {
    const record = this.records.get(name);
    return record === undefined || this.#inventoryAddressesOf(name).length > 0 ? undefined : record;
  }

  #inventoryAddressesOf(name: string): readonly Ip[] {
    const { head, runningNodes } = this.#sources;
    if (name === head.name) return head.addresses;
    const node = this.#nodeNamed(name);
    if (node === undefined) return this.#linkAddressesOf(name);
    const running = runningNodes();
    return running.namesOf(node).includes(name) ? [running.of(node).ip, ...this.#ipv6Of(node)] : [];
  }

  #nodeNamed(name: string): ClusterNode | undefined {
    const { directory, runningNodes } = this.#sources;
    return directory.byId(runningNodes().idNamed(name) ?? -1) ?? directory.byName(name);
  }

  /** Returns the names of a node's interfaces and BMC. An interface that is named `bmc` takes precedence. */
  #otherNamesOf(node: ClusterNode): NamedAddress[] {
    const { directory } = this.#sources;
    const links = namedAddresses(node, directory).slice(1);
    const bmc = bmcNamedAddress(node, directory);
    return bmc === undefined || links.some(({ name }) => name === bmc.name) ? links : [bmc, ...links];
  }

  /** Resolves NODE-INTERFACE and NODE-bmc. Both parts can contain hyphens. */
  #linkAddressesOf(name: string): Ip[] {
    const addresses: Ip[] = [];
    for (let end = name.indexOf("-"); end !== -1; end = name.indexOf("-", end + 1)) {
      const prefix = name.slice(0, end);
      const node = this.#nodeNamed(prefix);
      for (const named of node === undefined ? [] : this.#otherNamesOf({ ...node, name: prefix }))
        if (named.name === name) addresses.push(named.ip);
    }
    return addresses;
  }

  #ipv6Of(node: ClusterNode): Ipv6[] {
    return staticAddresses(node, this.#sources.directory).filter(
      (address): address is Ipv6 => !isIpv4(address) && !isLinkLocal(address),
    );
  }

  #refreshIndex(): void {
    const revision = this.#sources.directory.revision();
    if (revision === this.#indexedRevision) return;
    const names = new Map<Ip, string>();
    for (const node of this.#sources.directory.nodes()) {
      for (const address of this.#ipv6Of(node)) names.set(address, node.name);
      for (const { name, ip } of this.#otherNamesOf(node)) names.set(ip, name);
    }
    this.#otherAddresses = names;
    this.#indexedRevision = revision;
  }
}

function mayBeLeased(name: string): boolean {
  return isNodeName(name) && nameClash(name) === undefined && !discoveryNames.has(name);
}
