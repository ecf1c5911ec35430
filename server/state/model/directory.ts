import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { HttpService } from "./http-service.ts";
import type { Lineage } from "./lineage.ts";
import type { Identifier } from "./machine-identity.ts";
import type { ClusterNode, Group } from "./node.ts";
import type { Serial } from "./serial-number.ts";
import type { SiteFiles } from "./site-files.ts";

/** A read-only, in-memory index of the current inventory. All lookups are synchronous. */
export type Directory = {
  byId: (id: number) => ClusterNode | undefined;
  byMac: (mac: Mac) => ClusterNode | undefined;
  byIdentifier: (identifier: Identifier) => ClusterNode | undefined;
  bySerial: (serial: Serial) => ClusterNode | undefined;
  byIp: (ip: Ipv4) => ClusterNode | undefined;
  /** Finds a node by the MAC or IP address of its BMC. A `bmc.mac` that is inherited from a group is ignored. */
  byBmc: (key: Mac | Ipv4) => ClusterNode | undefined;
  byName: (name: string) => ClusterNode | undefined;
  /** Returns all nodes, sorted by name. Numbers in names are compared numerically. */
  nodes: () => readonly ClusterNode[];
  /** Returns a number that changes whenever a node or group changes. */
  revision: () => number;
  group: (name: string) => Group | undefined;
  groups: () => readonly Group[];
  service: (name: string) => HttpService | undefined;
  /** Returns all services, sorted by name. */
  services: () => readonly HttpService[];
  /** Returns the templates, Slurm's files and the image definitions that have been applied. */
  siteFiles: () => SiteFiles;
  /** Returns these groups and all groups that they inherit from. The result is the same object until a group changes. */
  lineage: (groups: readonly string[]) => Lineage;
};
