import type { Ipv4, Subnet } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Suspect } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import type { DnsRecords } from "../model/dns-records.ts";
import type { HttpService } from "../model/http-service.ts";
import { namesText } from "../model/names-text.ts";
import type { Network } from "../model/network.ts";
import type { ClusterNode, DiscoveredMachine, Group, SshHostKey } from "../model/node.ts";
import type { BmcAccounts } from "../store/bmc-accounts.ts";
import type { Before, FormerNode } from "../store/history-text.ts";
import type { NewNode } from "../store/node-store.ts";
import type { RemovedMachines } from "../store/removed-machines.ts";
import type { SiteFileUpdate } from "./site-file-change.ts";

/** The part of the head's configuration that nodes must be consistent with. */
export type Site = {
  networks: readonly SiteNetwork[];
  address: Ipv4;
  /** With a standby head: the fixed address of each head and of the witness. */
  memberAddresses?: readonly Ipv4[];
  management?: { address: Ipv4; subnet: Subnet; pool?: Network["pools"]; router?: Ipv4 };
  /** The switches that the head reads by SNMP, by name. */
  switches?: Readonly<Record<string, { address: Ipv4 }>>;
  dhcp: { mode: "server" | "proxy" };
  /** The head's own directory of templates. */
  templates?: string | undefined;
};

export type SiteNetwork = Pick<Network, "subnet" | "wire" | "pools" | "router">;

/** The state that a change is planned and validated against. */
export type InventoryView = {
  directory: Directory;
  site: Site;
  /** True when the image store has the image, by `name` or `name@version`. */
  hasImage: (reference: string) => boolean;
  /** The head's name in /etc/hosts of the nodes. */
  headName?: string;
  /** Returns the node that runs with an address. It keeps that address until it boots. */
  runningAt?: (ip: Ipv4) => ClusterNode | undefined;
  isLost?: (node: ClusterNode) => boolean;
  isUp: (node: ClusterNode) => boolean;
  hasBeenUp?: (node: ClusterNode) => boolean;
  /** Returns the MAC address with which a node has last booted. */
  bootMacOf?: (node: ClusterNode) => Mac | undefined;
  bmcAccounts?: BmcAccounts;
  /** Returns the machine that may still use its lease on an address. It need not have an agent or be a node. */
  leasedTo?: (ip: Ipv4) => Mac | undefined;
  /** Probes addresses for `responderAt`. */
  probe?: (ips: readonly Ipv4[]) => Promise<unknown>;
  /** Returns the device that has replied to a probe of an address. It knows only the addresses that the current change has probed. */
  responderAt?: (ip: Ipv4) => { mac?: Mac } | undefined;
  /** The site's own DNS records, whose names no node can get. */
  dnsRecords?: DnsRecords | undefined;
  /** Returns the length of a node's whole kernel command line in the given inventory. */
  commandLineLength?: (node: ClusterNode, directory: Directory) => number;
  /** Returns the kernel arguments of an image, or of the default one, and those of the configuration. */
  baseArguments?: (image: string | undefined) => readonly string[];
  /** The unregistered machines that have contacted the head, in the order in which they were first seen. */
  discovered: readonly DiscoveredMachine[];
  nowMs: number;
  removedMachines?: Pick<RemovedMachines, "find" | "of">;
  /** Returns the same ID for the same seed for as long as the cluster exists, and a random one without a seed. */
  makeMachineId: (seed: string | undefined) => string;
  makeSshHostKey: () => SshHostKey;
};

export type NodeUpdate = { before: ClusterNode; after: ClusterNode };

/** A change to the inventory. Requests, cluster files and rollbacks all result in one. */
export type Change = {
  added: readonly NewNode[];
  updated: readonly NodeUpdate[];
  removed: readonly ClusterNode[];
  /** `before` is undefined for a new group. */
  savedGroups: readonly { before: Group | undefined; after: Group }[];
  removedGroups: readonly Group[];
  /** Set if the change renames a group: its only new group replaces its only removed one. */
  renamesGroup?: true;
  savedServices: readonly { before: HttpService | undefined; after: HttpService }[];
  removedServices: readonly HttpService[];
  /** The services whose ports and certificates must be checked on the head. */
  checkedServices?: readonly HttpService[];
  siteFiles: readonly SiteFileUpdate[];
  suspects?: readonly Suspect[] | undefined;
};

/** The maximum number of a change's lines that the history stores. */
export const linesKept = 50;

export const noChange: Change = {
  added: [],
  updated: [],
  removed: [],
  savedGroups: [],
  removedGroups: [],
  savedServices: [],
  removedServices: [],
  siteFiles: [],
};

/** Returns a new node as it would be stored, with a negative placeholder id. */
export function asNode({ sshHostKey, ...node }: NewNode, at: number): ClusterNode {
  return { ...node, sshPublicKey: sshHostKey.publicKey, id: -1 - at };
}

/** Returns the former state of everything that a change touches, which the history stores for a rollback. */
export function beforeOf(change: Change): Before {
  const { added, updated, removed, savedGroups, removedGroups, savedServices, removedServices } = change;
  const former = [...updated.map(({ before }) => before), ...removed];
  return {
    nodes: [
      ...added.map((node) => [node.machineId, undefined] as const),
      ...former.map((node) => [node.machineId, formerNode(node)] as const),
    ],
    groups: [
      ...savedGroups.map(({ before, after }) => [after.name, before] as const),
      ...removedGroups.map((group) => [group.name, group] as const),
    ],
    services: [
      ...savedServices.map(({ before, after }) => [after.name, before] as const),
      ...removedServices.map((service) => [service.name, service] as const),
    ],
    siteFiles: change.siteFiles.map(({ path, before }) => [path, before] as const),
  };
}

function formerNode({ id: _id, sshPublicKey: _key, ...node }: ClusterNode): FormerNode {
  return node;
}

/** Returns the summary that the history shows, such as `added n[1-3], changed n4, changed group compute`. */
export function summaryOf(change: Change): string {
  const { added, updated, removed, savedGroups, removedGroups, savedServices, removedServices } = change;
  const part = (word: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${word} ${namesText(names)}`];
  const [fresh, other] = [
    savedGroups.filter(({ before }) => before === undefined),
    savedGroups.filter(({ before }) => before !== undefined),
  ];
  if (change.renamesGroup === true)
    return `renamed group ${removedGroups[0]?.name} to ${fresh[0]?.after.name}`;
  return [
    ...part(
      "added",
      added.map(({ name }) => name),
    ),
    ...part(
      "changed",
      updated.map(({ before }) => before.name),
    ),
    ...part(
      "removed",
      removed.map(({ name }) => name),
    ),
    ...part(
      "added group",
      fresh.map(({ after }) => after.name),
    ),
    ...part(
      "changed group",
      other.map(({ after }) => after.name),
    ),
    ...part(
      "removed group",
      removedGroups.map(({ name }) => name),
    ),
    ...part(
      "added service",
      savedServices.flatMap(({ before, after }) => (before === undefined ? [after.name] : [])),
    ),
    ...part(
      "changed service",
      savedServices.flatMap(({ before }) => before?.name ?? []),
    ),
    ...part(
      "removed service",
      removedServices.map(({ name }) => name),
    ),
    ...filesPart(
      "stored",
      change.siteFiles.filter(({ after }) => after !== undefined),
    ),
    ...filesPart(
      "removed",
      change.siteFiles.filter(({ after }) => after === undefined),
    ),
  ].join(", ");
}

function filesPart(verb: string, files: readonly SiteFileUpdate[]): string[] {
  if (files.length === 0) return [];
  return [
    `${verb} ${files.length > 2 ? `${files.length} site files` : files.map(({ path }) => path).join(" and ")}`,
  ];
}
