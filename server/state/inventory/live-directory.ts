import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { Directory } from "../model/directory.ts";
import type { HttpService } from "../model/http-service.ts";
import { type Lineage, lineagesOf } from "../model/lineage.ts";
import type { Identifier } from "../model/machine-identity.ts";
import { naturalOrder } from "../../../common/natural-order.ts";
import type { ClusterNode, Group } from "../model/node.ts";
import type { Serial } from "../model/serial-number.ts";
import { bmcReservation } from "../model/settings/bmc.ts";
import type { SiteFiles } from "../model/site-files.ts";

/** The in-memory index of the inventory. It is updated only after a change has been committed to the database. */
export class LiveDirectory implements Directory {
  readonly #byId = new Map<number, ClusterNode>();
  readonly #byMac = new Map<Mac, ClusterNode>();
  readonly #byIdentifier = new Map<Identifier, ClusterNode>();
  readonly #bySerial = new Map<Serial, ClusterNode>();
  readonly #byIp = new Map<Ipv4, ClusterNode>();
  readonly #byBmc = new Map<Mac | Ipv4, ClusterNode>();
  readonly #byName = new Map<string, ClusterNode>();
  readonly #groups = new Map<string, Group>();
  #sorted: readonly ClusterNode[] = [];
  #services: readonly HttpService[] = [];
  #siteFiles: SiteFiles = new Map();
  #revision = 0;

  byMac = (mac: Mac): ClusterNode | undefined => this.#byMac.get(mac);
  byIdentifier = (identifier: Identifier): ClusterNode | undefined => this.#byIdentifier.get(identifier);
  bySerial = (serial: Serial): ClusterNode | undefined => this.#bySerial.get(serial);
  byIp = (ip: Ipv4): ClusterNode | undefined => this.#byIp.get(ip);
  byBmc = (key: Mac | Ipv4): ClusterNode | undefined => this.#byBmc.get(key);
  byName = (name: string): ClusterNode | undefined => this.#byName.get(name);
  byId = (id: number): ClusterNode | undefined => this.#byId.get(id);
  count = (): number => this.#byId.size;
  group = (name: string): Group | undefined => this.#groups.get(name);
  #lineage: (groups: readonly string[]) => Lineage = lineagesOf(this.group);
  groups = (): readonly Group[] => [...this.#groups.values()].sort((a, b) => naturalOrder(a.name, b.name));
  lineage = (groups: readonly string[]): Lineage => this.#lineage(groups);

  service = (name: string): HttpService | undefined => this.#services.find((each) => each.name === name);
  services = (): readonly HttpService[] => this.#services;
  siteFiles = (): SiteFiles => this.#siteFiles;

  nodes = (): readonly ClusterNode[] => this.#sorted;
  /** Another number after every change of anything. */
  revision = (): number => this.#revision;

  /** All old places of the changed nodes are cleared before any new one is set: nodes may have swapped ports. */
  apply(saved: readonly ClusterNode[], removedIds: readonly number[] = []): void {
    this.#revision += 1;
    const gone = new Set([...removedIds, ...saved.map((node) => node.id)]);
    for (const id of gone) this.#forget(id);
    for (const node of saved) this.#index(node);
    this.#sorted = mergeByName(
      this.#sorted.filter((node) => !gone.has(node.id)),
      sortByName(saved),
    );
  }

  applyGroups(saved: readonly Group[], removed?: string): void {
    // The nodes' effective settings are cached by their lineages, which a change of nodes alone must therefore keep.
    if (saved.length === 0 && removed === undefined) return;
    this.#revision += 1;
    for (const group of saved) this.#groups.set(group.name, group);
    if (removed !== undefined) this.#groups.delete(removed);
    this.#lineage = lineagesOf(this.group);
    // Files that list all nodes are cached by this array, and can depend on inherited settings.
    this.#sorted = [...this.#sorted];
  }

  applyServices(saved: readonly HttpService[], removed: readonly string[] = []): void {
    if (saved.length + removed.length === 0) return;
    this.#revision += 1;
    const replaced = new Set([...removed, ...saved.map(({ name }) => name)]);
    const kept = this.#services.filter(({ name }) => !replaced.has(name));
    this.#services = [...kept, ...saved].sort((a, b) => naturalOrder(a.name, b.name));
  }

  applySiteFiles(files: SiteFiles): void {
    if (files === this.#siteFiles) return;
    this.#revision += 1;
    this.#siteFiles = files;
  }

  #index(node: ClusterNode): void {
    this.#byId.set(node.id, node);
    this.#byName.set(node.name, node);
    this.#byIp.set(node.ip, node);
    if (node.serial !== undefined) this.#bySerial.set(node.serial, node);
    for (const mac of node.macs) this.#byMac.set(mac, node);
    for (const key of bmcKeysOf(node)) this.#byBmc.set(key, node);
    for (const identifier of identifiersOf(node)) this.#byIdentifier.set(identifier, node);
  }

  #forget(id: number): void {
    const node = this.#byId.get(id);
    if (node === undefined) return;
    this.#byId.delete(id);
    this.#byName.delete(node.name);
    this.#byIp.delete(node.ip);
    if (node.serial !== undefined) this.#bySerial.delete(node.serial);
    for (const mac of node.macs) this.#byMac.delete(mac);
    for (const key of bmcKeysOf(node)) this.#byBmc.delete(key);
    for (const identifier of identifiersOf(node)) this.#byIdentifier.delete(identifier);
  }
}

function sortByName(nodes: readonly ClusterNode[]): ClusterNode[] {
  return [...nodes].sort((a, b) => naturalOrder(a.name, b.name));
}

/** Two sorted lists in one: a change of one node among 100,000 does not sort them all again. */
function mergeByName(left: readonly ClusterNode[], right: readonly ClusterNode[]): readonly ClusterNode[] {
  const [first] = right;
  if (first === undefined) return left;
  const last = left.at(-1);
  if (last === undefined || naturalOrder(last.name, first.name) <= 0) return [...left, ...right];
  const merged: ClusterNode[] = [];
  let next = 0;
  for (const node of right) {
    const place = placeOf(node, left, next);
    for (; next < place; next += 1) merged.push(left[next] as ClusterNode);
    merged.push(node);
  }
  return [...merged, ...left.slice(next)];
}

/** How many of the sorted nodes from `from` on come before this one. Binary search. */
function placeOf(node: ClusterNode, sorted: readonly ClusterNode[], from: number): number {
  let [low, high] = [from, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (naturalOrder((sorted[middle] as ClusterNode).name, node.name) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function bmcKeysOf(node: ClusterNode): (Mac | Ipv4)[] {
  const reservation = bmcReservation(node);
  return reservation === undefined ? [] : [reservation.mac, reservation.ip];
}

function identifiersOf({ uuid, clientIds = [], relayPort }: ClusterNode): Identifier[] {
  return [uuid, ...clientIds, relayPort].filter((identifier) => identifier !== undefined);
}
