import type { ClockStep } from "../../base/lib/clock.ts";
import { type Ipv4, isIpv4, type Subnet } from "../../base/lib/ipv4.ts";
import { type Ip, type Ipv6, ipv6ToBytes, isLinkLocal, parseIpv6, prefixOf } from "../../base/lib/ipv6.ts";
import { type Mac, macToBytes } from "../../base/lib/mac.ts";
import type { BootEvent } from "../../state/model/boot-event.ts";
import { nodeOfSeen } from "../../state/model/boot-identity.ts";
import type { Directory } from "../../state/model/directory.ts";
import { networkOf } from "../../state/model/network.ts";
import { configuredAddresses, type SeenAddresses } from "../../state/model/node-addresses.ts";
import type { ClusterNode, DiscoveredMachine } from "../../state/model/node.ts";
import type { Phase } from "../../state/model/phase.ts";
import type { NodeTable } from "../../state/store/node-table.ts";
import type { NodeTables } from "../../state/store/node-tables.ts";
import type { Log } from "../../base/lib/log.ts";
import type { RunningNodes } from "../../state/model/running-nodes.ts";

export type AddressBookDeps = {
  directory: Directory;
  nodeTables: NodeTables;
  networks: readonly { subnet: Subnet }[];
  /** The head's IPv6 address, if it has one. */
  ipv6: Ipv6 | undefined;
  runningNodes?: () => RunningNodes;
  phaseOf: (node: ClusterNode) => Phase;
  /** Returns the discovery record of a MAC address, from the time before it was added to the inventory. */
  discovered: (mac: Mac) => DiscoveredMachine | undefined;
  log: Log;
};

/** Maximum addresses in each list of `SeenAddresses`. Several are needed because each NIC and each boot stage can get its own. */
const maxPerList = 4;
const none: SeenAddresses = { assigned: [], active: [] };

/** Boot phases in which a node may request, by DHCP, the address from which it mounts its root file system. */
const mountingPhases: ReadonlySet<Phase> = new Set(["overlay", "starting", "root", "failed"]);
const offPhases: ReadonlySet<Phase> = new Set(["new", "down", "lost"]);

/**
 * Tracks the IP addresses that each node really uses. They can differ from the address in the inventory, for example when another DHCP
 * server assigns them, or when a node boots over IPv6.
 */
export class AddressBook {
  readonly #deps: AddressBookDeps;
  readonly #seen: NodeTable<SeenAddresses>;
  /** The node that was last seen with each address. */
  readonly #holders = new Map<Ip, number>();
  #revision = 0;

  constructor(deps: AddressBookDeps) {
    this.#deps = deps;
    this.#seen = deps.nodeTables.declare("node_addresses", {
      keptOnRemoval: "session",
      delayed: { delayMs: 200, log: deps.log, failure: "cannot save the addresses of nodes" },
      onLoad: (nodeId, seen) => this.#hold(nodeId, seen),
      onReturn: (node, seen) => seen && this.#reclaim(node, seen),
    });
  }

  onClockStep({ move }: ClockStep): void {
    for (const [id, seen] of this.#seen.all()) {
      if (seen.bootedAtMs === undefined) continue;
      this.#seen.set(id, { ...seen, bootedAtMs: move(seen.bootedAtMs) });
    }
  }

  /** Gives a node that has returned the addresses that its system still uses. */
  #reclaim(node: ClusterNode, seen: SeenAddresses): void {
    // Another node may have got one of them since the removal.
    const isFree = (address: Ip): boolean => {
      const holder =
        this.#deps.directory.byIp(address as Ipv4) ??
        this.#deps.directory.byId(this.#holders.get(address) ?? -1);
      return (holder ?? node).id === node.id;
    };
    this.#set(node, { ...seen, assigned: [], active: seen.active.filter(isFree) });
    this.#revision += 1;
  }

  /** Returns true if `address` belongs to the node. `mac` is the MAC address in the request's path, if there is one. */
  has(node: ClusterNode, address: string, mac?: Mac): boolean {
    // The machine that still runs with this address must not get the secrets of the next node that has it.
    if (address === node.ip) return (this.#deps.runningNodes?.().idAt(node.ip) ?? node.id) === node.id;
    const seen = this.#seen.get(node.id) ?? none;
    const machine = mac === undefined ? undefined : this.#discoveredAs(node, mac, seen);
    const ipv6 = parseIpv6(address);
    if (ipv6 === undefined) {
      const known = [...addressesIn(seen), ...configuredAddresses(node, this.#deps.directory), machine?.ip];
      return known.includes(address as Ipv4);
    }
    const macs = [...node.macs, ...seen.assigned.map((each) => each.mac), machine?.mac ?? []].flat();
    return (
      addressesIn(seen).includes(ipv6) || (this.#isOnLink(ipv6) && macs.some((each) => embeds(ipv6, each)))
    );
  }

  /** Returns the addresses from which nodes mount NFS. */
  systemAddresses(): Ipv4[] {
    return this.#deps.directory.nodes().flatMap(this.systemAddressesOf);
  }

  readonly systemAddressesOf = (node: ClusterNode): Ipv4[] => [
    ...configuredAddresses(node, this.#deps.directory),
    ...(this.#seen.get(node.id)?.active ?? []),
  ];

  /** Returns a counter that increases when `systemAddresses` changes. Changes to the inventory are not counted. */
  revision(): number {
    return this.#revision;
  }

  /** Processes an address assignment by any DHCP server. `node` is undefined for an unknown machine. */
  observe(event: BootEvent & { kind: "offered" }, node: ClusterNode | undefined): void {
    const { ip: address, mac, client } = event;
    if (address === undefined || (isIpv4(address) && !this.#isServed(address))) return;
    this.#reassign(address, node);
    if (node === undefined || address === node.ip) return;
    const seen = this.#seen.get(node.id) ?? none;
    if (seen.assigned[0]?.address !== address) {
      const others = seen.assigned.filter((each) => each.address !== address);
      this.#set(node, { ...seen, assigned: [{ address, mac }, ...others].slice(0, maxPerList) });
    }
    // Any client can forge a DHCP request. So the assigned address gets NFS access only while the node may be mounting its root.
    if (client === "system" && mountingPhases.has(this.#deps.phaseOf(node))) this.confirm(node, address);
  }

  /** Records that the node's initrd or agent uses this address. */
  confirm(node: ClusterNode, address: string): void {
    const seen = this.#seen.get(node.id) ?? none;
    if (!isIpv4(address) || seen.active.includes(address) || !this.#isServed(address)) return;
    this.#set(node, { ...seen, active: [address, ...seen.active].slice(0, maxPerList) });
  }

  /** Forgets the addresses that the node used before it rebooted. Called when the node downloads the overlay of a new boot. */
  beginBoot(node: ClusterNode): void {
    const seen = this.#seen.get(node.id);
    if (seen === undefined || seen.active.every((address) => address === node.ip)) return;
    // Still accept boot requests from the old addresses, because another DHCP server may give one of them to the loader unnoticed.
    const [mac] = node.macs;
    const former = mac === undefined ? [] : seen.active.map((address) => ({ address, mac }));
    this.#set(node, { ...seen, active: [], assigned: [...seen.assigned, ...former].slice(0, maxPerList) });
  }

  /** Forgets the addresses that firmware and loader used. Called when the booted node exchanges its boot token for a credential. */
  finishBoot(node: ClusterNode, nowMs: number): void {
    this.#set(node, { ...(this.#seen.get(node.id) ?? none), assigned: [], bootedAtMs: nowMs });
  }

  /**
   * Returns what the head recorded about this NIC before its node was added to the inventory. The record is needed because a loader that
   * has been waiting since then still uses its address from the DHCP pool.
   */
  #discoveredAs(
    node: ClusterNode,
    mac: Mac,
    { bootedAtMs = 0 }: SeenAddresses,
  ): DiscoveredMachine | undefined {
    const machine = this.#deps.discovered(mac);
    if (machine === undefined || machine.lastSeenMs < bootedAtMs) return undefined;
    return nodeOfSeen(machine, this.#deps.directory)?.id === node.id ? machine : undefined;
  }

  /**
   * Removes a newly assigned address from the node that had it before. A running node keeps the address, because the DHCP request may be
   * forged.
   */
  #reassign(address: Ip, to: ClusterNode | undefined): void {
    const holderId = this.#holders.get(address);
    const holder =
      holderId === undefined || holderId === to?.id ? undefined : this.#deps.directory.byId(holderId);
    if (holder === undefined || !offPhases.has(this.#deps.phaseOf(holder))) return;
    const seen = this.#seen.get(holder.id) ?? none;
    this.#set(holder, {
      ...seen,
      assigned: seen.assigned.filter((each) => each.address !== address),
      active: seen.active.filter((each) => each !== address),
    });
  }

  #set(node: ClusterNode, seen: SeenAddresses): void {
    const before = this.#seen.get(node.id) ?? none;
    for (const address of addressesIn(before)) {
      if (this.#holders.get(address) === node.id) this.#holders.delete(address);
    }
    this.#hold(node.id, seen);
    this.#seen.set(node.id, seen);
    const extra = ({ active }: SeenAddresses): string => active.filter((each) => each !== node.ip).join();
    if (extra(before) !== extra(seen)) this.#revision += 1;
  }

  #hold(nodeId: number, seen: SeenAddresses): void {
    for (const address of addressesIn(seen)) this.#holders.set(address, nodeId);
  }

  #isServed(address: Ipv4): boolean {
    return networkOf(address, this.#deps.networks) !== undefined;
  }

  #isOnLink(address: Ipv6): boolean {
    const { ipv6 } = this.#deps;
    return ipv6 !== undefined && (isLinkLocal(address) || prefixOf(address).base === prefixOf(ipv6).base);
  }
}

function addressesIn({ assigned, active }: SeenAddresses): Ip[] {
  return [...assigned.map(({ address }) => address), ...active];
}

/**
 * Returns true if the last 64 bits of the IPv6 address are derived from the MAC address. Both the head's DHCPv6 server (dhcp6/addresses.ts)
 * and loaders (modified EUI-64, RFC 4291 appendix A) create addresses in this way.
 */
function embeds(address: Ipv6, mac: Mac): boolean {
  const identifier = Buffer.from(ipv6ToBytes(address).subarray(8));
  const bytes = macToBytes(mac);
  const [first = 0] = bytes;
  const eui64 = Uint8Array.of(first ^ 2, ...bytes.subarray(1, 3), 0xff, 0xfe, ...bytes.subarray(3));
  return identifier.equals(eui64) || (identifier[0] === 0 && identifier.subarray(2).equals(bytes));
}
