import dnsPacket, { type Packet, type RecordType } from "dns-packet";
import { LeaseTable } from "../../../server/netboot/dhcp/leases.ts";
import { LiveHosts } from "../../../server/network-services/dns/hosts.ts";
import type { ResponderDeps } from "../../../server/network-services/dns/responder.ts";
import { SiteRecords } from "../../../server/network-services/dns/site-records.ts";
import { LiveDirectory } from "../../../server/state/inventory/live-directory.ts";
import { Counters } from "../../../server/base/lib/counters.ts";
import { type Ipv4, parseSubnet } from "../../../server/base/lib/ipv4.ts";
import { type Ipv6, prefixOf } from "../../../server/base/lib/ipv6.ts";
import type { DnsRecords } from "../../../server/state/model/dns-records.ts";
import type { ClusterNode } from "../../../server/state/model/node.ts";
import { RunningNodes } from "../../../server/state/model/running-nodes.ts";

export type DnsScene = {
  deps: ResponderDeps;
  directory: LiveDirectory;
  leases: LeaseTable;
  clock: { nowMs: number };
};

export const servedClient = "10.0.1.99" as Ipv4;

export function dnsNode(id: number, name: string, ip: string, addresses?: readonly string[]): ClusterNode {
  const settings = addresses === undefined ? {} : { settings: { interfaces: { lan0: { addresses } } } };
  const rest = { macs: [], groups: [], kernelArguments: [], machineId: "", sshPublicKey: "", addedAtMs: 0 };
  return { id, name, ip: ip as Ipv4, ...settings, ...rest };
}

/** A head `pc1` in cluster.lan with the nodes n001 and n002. Its forwarder never responds. */
export function dnsScene(records: DnsRecords = {}): DnsScene {
  const subnets = ["10.0.1.0/24", "10.8.0.0/14", "192.168.5.64/26"].flatMap(
    (each) => parseSubnet(each) ?? [],
  );
  const pools = [{ from: "10.0.1.200" as Ipv4, to: "10.0.1.250" as Ipv4 }];
  const leases = new LeaseTable(subnets.slice(0, 1).map((subnet) => ({ subnet, wire: "eth1", pools })));
  const directory = new LiveDirectory();
  directory.apply([
    dnsNode(1, "n001", "10.0.1.11"),
    dnsNode(2, "n002", "10.0.1.12", ["fd77::12/64", "fe80::12/64"]),
  ]);
  const clock = { nowMs: 1000 };
  const ipv6 = "fd77::1" as Ipv6;
  const hosts = new LiveHosts({
    head: { name: "pc1", addresses: ["10.0.1.1" as Ipv4, ipv6] },
    directory,
    runningNodes: () => RunningNodes.none,
    records: new SiteRecords(records, "cluster.lan"),
    leases: () => leases.names,
    nowMs: () => clock.nowMs,
  });
  const deps: ResponderDeps = {
    zones: {
      domains: ["cluster.lan", "r2.racks.cluster.lan"],
      subnets,
      prefix: prefixOf(ipv6),
      headName: "pc1",
      hosts,
      serial: directory.revision,
    },
    forwarder: { servers: () => ["192.0.2.53"], forward: async () => undefined },
    isServed: (client) => client === servedClient,
    counters: new Counters(),
  };
  return { deps, directory, leases, clock };
}

export function dnsQuery(name: string, type = "A", more: Packet = {}): Buffer {
  const questions = [{ name, type: type as RecordType }];
  return dnsPacket.encode({
    type: "query",
    id: 4711,
    flags: dnsPacket.RECURSION_DESIRED,
    questions,
    ...more,
  });
}

export function withEdns(udpPayloadSize: number, ednsVersion = 0): Packet {
  const cookie = { code: 10, data: Buffer.alloc(8, 7) };
  return {
    additionals: [{ type: "OPT", name: ".", udpPayloadSize, ednsVersion, options: [cookie] }],
  } as Packet;
}
