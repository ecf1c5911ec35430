import pLimit from "p-limit";
import { AppError, limitErrors, type ValidationError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import { filterInSteps, inSlices, mapInSlices, mapInSteps } from "../../base/lib/steps.ts";
import type { Description } from "../model/description.ts";
import type { Directory } from "../model/directory.ts";
import { rejection, similarityKey } from "../model/inventory-errors.ts";
import { lineagesOf } from "../model/lineage.ts";
import type { ClusterNode, SshHostKey } from "../model/node.ts";
import { shortened } from "../model/plan-text.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import { secretPathsOf } from "../model/settings/secret-files.ts";
import type { Settings } from "../model/settings/settings.ts";
import type { Author, HistoryStore } from "../store/history-store.ts";
import type { NodeStore } from "../store/node-store.ts";
import type { KeptRecords, LastBoot, RemovedMachines } from "../store/removed-machines.ts";
import {
  asNode,
  beforeOf,
  type Change,
  type InventoryView,
  linesKept,
  noChange,
  summaryOf,
} from "./change.ts";
import { AddressProbes, type ProbeAddresses } from "./address-probes.ts";
import { addressesInUse, addressesThatReply, movedBmcs, readdressed } from "./addresses-in-use.ts";
import { LiveDirectory } from "./live-directory.ts";
import { addressError, bmcReservationError } from "./validate/change.ts";
import { inventoryFaults } from "./validate/inventory.ts";
import { sizeErrors } from "./validate/size.ts";
import { storedTextErrors } from "./validate/text.ts";
import { siteFilesOf } from "../model/site-files.ts";
import { updatedSiteFiles, updatedTemplates } from "./site-file-change.ts";

type Warn = (message: string) => void;

/** The records that other features hold about nodes, such as drains and expected hardware. */
export type NodeRecords = {
  /** Writes those that are still unsaved, so that a removal keeps them. */
  flush: () => Promise<void>;
  lastBootOf: (node: ClusterNode) => LastBoot;
  /** Drops the records of removed nodes from memory. */
  prune: (removedIds: readonly number[]) => void;
  /** Puts the records of a returning node into effect. They are on disk already. */
  restore: (node: ClusterNode, records: KeptRecords) => void;
};

export type InventoryDeps = {
  store: NodeStore;
  removedMachines: RemovedMachines;
  records?: NodeRecords;
  directory: LiveDirectory;
  /** Everything a change is checked against, as it is now. */
  view: () => InventoryView;
  isUp: (node: ClusterNode) => boolean;
  probeAddresses?: ProbeAddresses;
  history: HistoryStore;
  /** Renders what some nodes of a proposed inventory would get. */
  renderFaults: (nodes: readonly ClusterNode[], directory: Directory) => Promise<readonly ValidationError[]>;
  /** Returns nodes whose templates may fail in a proposed inventory because of a change to other nodes or to groups. */
  dependentNodes?: (stored: Directory, proposed: Directory) => Promise<readonly ClusterNode[]>;
  /** Returns the new errors of nodes whose root file or partitions would not fit in their memory or on their disks. */
  fitErrors?: (nodes: readonly ClusterNode[], proposed: Directory) => Promise<readonly ValidationError[]>;
  /** Returns the new errors of nodes whose files could not be installed over their image, or are rejected by its programs. */
  fileErrors?: (
    nodes: readonly ClusterNode[],
    proposed: Directory,
    warn: Warn,
  ) => Promise<readonly ValidationError[]>;
  /** Returns the errors that the programs of the nodes' present images find in the stored files. */
  storedFileErrors?: () => Promise<readonly ValidationError[]>;
  /** Rejects if a server of the head could not run with a proposed inventory, which `proposed` builds on demand. */
  checkServers?: (proposed: () => Promise<Directory>) => Promise<void>;
};

/**
 * The only writer of nodes, groups, HTTP services and the site's files. Services plan and commit a change inside `exclusive`, so two requests cannot take the same
 * address. A change is on disk before the directory shows it.
 */
export class Inventory {
  readonly isUp: InventoryDeps["isUp"];
  readonly #deps: InventoryDeps;
  readonly #listeners: (() => void)[] = [];
  readonly #serially = pLimit(1);
  #number = 0;
  /** Each task of `exclusive` has its own. */
  #probes = new AddressProbes(undefined);

  constructor(deps: InventoryDeps) {
    this.#deps = deps;
    this.isUp = deps.isUp;
  }

  /** The number of the newest change in the history. */
  get changeNumber(): number {
    return this.#number;
  }

  /** Loads the index from the database. Values that conflict with the configuration load too, so that they can be corrected. */
  async load(): Promise<void> {
    const { nodes, groups } = await this.#deps.store.load();
    this.#deps.directory.apply(nodes);
    this.#deps.directory.applyGroups(groups);
    this.#deps.directory.applyServices(await this.#deps.store.loadServices());
    this.#deps.directory.applySiteFiles(siteFilesOf(await this.#deps.store.loadSiteFiles()));
    await this.#deps.removedMachines.load();
    this.#number = await this.#deps.history.newest();
  }

  /** @throws AppError("invalid") if DHCP would give a node the address of the head or of a router */
  checkServable(site = this.#deps.view().site): void {
    const { directory } = this.#deps;
    const reserved = [site.address, ...site.networks.flatMap(({ router }) => router ?? [])];
    const faults = reserved
      .flatMap((ip) => directory.byIp(ip) ?? [])
      .map(({ name, ip }) => ({ path: [`node ${name}`], message: addressError(ip, site) ?? ip }));
    if (faults.length === 0) return;
    throw new AppError(
      "invalid",
      "the configuration conflicts with the addresses of nodes in the inventory",
      {
        faults,
        hint: "change the addresses of these nodes with provision set-node, or correct the configuration",
      },
    );
  }

  /** Returns the paths of the files and fields that are secret now. */
  secretPaths(): ReadonlySet<string> {
    const { directory } = this.#deps;
    return secretPathsOf([...directory.groups(), ...directory.nodes()]);
  }

  /** Returns the whole inventory, including secrets. */
  async describe(): Promise<Description> {
    const { directory, store } = this.#deps;
    const [groups, stored] = [directory.groups(), directory.nodes()];
    const keys = await store.sshHostKeys();
    const nodes = await inSlices(
      mapInSteps(stored, ({ id, sshPublicKey: _key, addedAtMs: _added, ...node }) => {
        const sshHostKey = keys.get(id);
        return sshHostKey === undefined ? node : { ...node, sshHostKey };
      }),
    );
    const services = directory.services();
    return { groups, nodes, ...(services.length === 0 ? {} : { services }) };
  }

  /** Returns the errors in stored addresses and settings that a later change of the configuration or of a template has caused. */
  async faults(): Promise<readonly ValidationError[]> {
    const { directory, view } = this.#deps;
    const [groups, nodes, { lineage }] = [directory.groups(), directory.nodes(), directory];
    const { site } = view();
    const addresses = await inSlices(
      mapInSteps(nodes, (node) =>
        [
          { path: ["node", node.name, "ip"], message: addressError(node.ip, site) },
          {
            path: ["node", node.name, "settings", "bmc", "address"],
            message: bmcReservationError(node, site),
          },
        ].flatMap(({ path, message }) => (message === undefined ? [] : [{ path, message }])),
      ),
    );
    const found = await inSlices(inventoryFaults({ groups, nodes, site, lineage }));
    const refused = [
      ...(await inSlices(sizeErrors({ groups, nodes }))),
      ...(await inSlices(storedTextErrors(view()))),
    ];
    const rendered = await inSlices(
      filterInSteps(nodes, (node) => usesHeadFiles(effectiveSettings(node, directory))),
    );
    return [
      ...addresses.flat(),
      ...found,
      ...refused,
      ...(await this.#deps.renderFaults(rendered, directory)),
      ...((await this.#deps.storedFileErrors?.()) ?? []),
    ];
  }

  /** Returns the template errors that the changed nodes, and those that depend on the change, would have and do not have now. */
  readonly newTemplateErrors = async (
    changed: readonly ClusterNode[],
    proposed: Directory,
  ): Promise<readonly ValidationError[]> => {
    const { directory, renderFaults, dependentNodes } = this.#deps;
    const others =
      changed.length < proposed.nodes().length ? await dependentNodes?.(directory, proposed) : [];
    const nodes = [...new Set([...changed, ...(others ?? [])])];
    const faults = await renderFaults(nodes, proposed);
    if (faults.length === 0) return faults;
    const stored = nodes.flatMap(({ id }) => directory.byId(id) ?? []);
    const keyOf = ({ path, message }: ValidationError): string => JSON.stringify([path, message]);
    const existing = new Set((await renderFaults(stored, directory)).map(keyOf));
    return faults.filter((fault) => !existing.has(keyOf(fault)));
  };

  /** Runs a task after all earlier ones have finished. */
  exclusive<T>(task: (view: InventoryView) => Promise<T>): Promise<T> {
    return this.#serially(() => {
      this.#probes = new AddressProbes(this.#deps.probeAddresses);
      return task(this.#view());
    });
  }

  #view(): InventoryView {
    return Object.assign(this.#deps.view(), { responderAt: this.#probes.responderAt });
  }

  /** Runs a plan that chooses addresses, and repeats it if devices reply at those. Call it inside `exclusive`. */
  withFreeAddresses<Plan>(
    plan: () => Promise<Plan>,
    chosenIn: (result: Plan) => readonly Ipv4[],
  ): Promise<Plan> {
    return this.#probes.avoiding(this.#deps.view(), plan, chosenIn);
  }

  /**
   * Renders the administrator's templates for every node that a change affects, so that an error is found now and not during a boot.
   * @throws AppError("invalid") with file, line and variable
   */
  async checkTemplates(change: Partial<Change>): Promise<void> {
    const { added = [], updated = [], savedGroups = [] } = change;
    const { directory } = this.#deps;
    const nodes = [...(await inSlices(mapInSteps(added, asNode))), ...updated.map(({ after }) => after)];
    const groups = [...directory.groups(), ...savedGroups.map(({ after }) => after)];
    if (
      ![groups, nodes, directory.nodes()].some((owners) =>
        owners.some(({ settings }) => usesHeadFiles(settings)),
      )
    )
      return;
    const proposed = await this.proposed(change);
    const ids = new Set(nodes.map(({ id }) => id));
    const names = new Set(savedGroups.map(({ after }) => after.name));
    const isAffected = (node: ClusterNode): boolean =>
      (ids.has(node.id) || proposed.lineage(node.groups).some(({ group }) => names.has(group.name))) &&
      usesHeadFiles(effectiveSettings(node, proposed));
    const affected = await inSlices(filterInSteps(proposed.nodes(), isAffected));
    const faults = await this.newTemplateErrors(affected, proposed);
    if (faults.length > 0)
      throw new AppError("invalid", rejection.templates, { faults, reason: { code: "template-errors" } });
  }

  /** Returns the errors of nodes whose root file or partitions would no longer fit their hardware, or whose files their image. */
  async fitErrors(change: Partial<Change>, warn: Warn = () => {}): Promise<readonly ValidationError[]> {
    const { added = [], updated = [], savedGroups = [], siteFiles = [] } = change;
    for (const warning of await inSlices(addressesInUse(change, this.#deps.view()))) warn(warning);
    await this.#probes.probe(readdressed(change).map(({ ip }) => ip));
    for (const warning of await inSlices(addressesThatReply(change, this.#view()))) warn(warning);
    const directory: Directory = this.#deps.directory;
    const saved = new Map(savedGroups.map(({ after }) => [after.name, after]));
    const lineage = lineagesOf((name) => saved.get(name) ?? directory.group(name));
    const files = updatedSiteFiles(directory.siteFiles(), siteFiles);
    const isShared = saved.size + siteFiles.length > 0;
    const proposed = isShared ? { ...directory, lineage, siteFiles: () => files } : directory;
    for (const warning of await inSlices(movedBmcs(change, directory, proposed))) warn(warning);
    const templatesOf = updatedTemplates(siteFiles, proposed);
    const replaced = new Set(updated.map(({ before }) => before));
    const inheritsChange = (node: ClusterNode): boolean =>
      !replaced.has(node) &&
      (lineage(node.groups).some(({ group }) => saved.has(group.name)) || templatesOf(node).length > 0);
    const affected = [
      ...(await inSlices(mapInSteps(added, asNode))),
      ...updated.map(({ after }) => after),
      ...(isShared ? await inSlices(filterInSteps(directory.nodes(), inheritsChange)) : []),
    ];
    const needsSpace = (node: ClusterNode): boolean => {
      const { root = "", filesystems = {} } = effectiveSettings(node, proposed);
      return (
        ["ram", "disk"].includes(root) || Object.values(filesystems).some(({ size }) => size !== undefined)
      );
    };
    const nodes = await inSlices(filterInSteps(affected, needsSpace));
    const sizes = nodes.length === 0 ? [] : ((await this.#deps.fitErrors?.(nodes, proposed)) ?? []);
    const withFiles = await inSlices(
      filterInSteps(affected, (node) => effectiveSettings(node, proposed).files !== undefined),
    );
    // A template can read the other nodes and groups too.
    const hasTemplates = [...new Set(withFiles.map((node) => effectiveSettings(node, proposed).files))].some(
      (files = {}) => usesHeadFiles({ files }),
    );
    const whole = hasTemplates ? await this.proposed(change) : proposed;
    return [...sizes, ...((await this.#deps.fileErrors?.(withFiles, whole, warn)) ?? [])];
  }

  /** Returns the warnings. @throws AppError("invalid") with the result of `fitErrors` */
  async checkFit(change: Partial<Change>): Promise<string[]> {
    const warnings: string[] = [];
    const faults = await this.fitErrors(change, (message) => warnings.push(message));
    const isRoot = faults.every(({ path }) => path.at(-1) === "root");
    const other = faults.some(({ path }) => path[3] === "files") ? rejection.files : rejection.partitions;
    if (faults.length > 0)
      throw new AppError("invalid", isRoot ? rejection.roots : other, {
        faults: limitErrors(faults, similarityKey),
        reason: { code: "invalid-values" },
      });
    return warnings;
  }

  /** @throws AppError("conflict") if a server of the head could not run after the change */
  async checkServers(change: Partial<Change>): Promise<void> {
    await this.#deps.checkServers?.(() => this.proposed(change));
  }

  /** Returns the nodes and groups as they would be after a change. */
  async proposed(partial: Partial<Change>): Promise<Directory> {
    const { directory } = this.#deps;
    const { added, updated, removed, savedGroups, removedGroups } = { ...noChange, ...partial };
    const nodes = [...(await inSlices(mapInSteps(added, asNode))), ...updated.map(({ after }) => after)];
    const ids = new Set([...nodes, ...removed].map(({ id }) => id));
    const proposed = new LiveDirectory();
    proposed.applySiteFiles(updatedSiteFiles(directory.siteFiles(), partial.siteFiles ?? []));
    proposed.applyGroups([...directory.groups(), ...savedGroups.map(({ after }) => after)]);
    for (const { name } of removedGroups) proposed.applyGroups([], name);
    await inSlices(proposed.applyInSteps([...directory.nodes().filter(({ id }) => !ids.has(id)), ...nodes]));
    return proposed;
  }

  /** Gives nodes new SSH host keys, by machine ID. The history does not record this, so a rollback cannot bring an old key back. */
  replaceHostKeys(keys: ReadonlyMap<string, SshHostKey>): Promise<void> {
    const { directory, store } = this.#deps;
    return this.#serially(async () => {
      const changed = directory.nodes().flatMap((node) => {
        const key = keys.get(node.machineId);
        return key === undefined
          ? []
          : [{ id: node.id, key, after: { ...node, sshPublicKey: key.publicKey } }];
      });
      await store.saveHostKeys(changed);
      await inSlices(directory.applyInSteps(changed.map(({ after }) => after)));
    });
  }

  onCommit(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Stores a validated change with its history record, then applies it to the directory. Call it inside `exclusive`. */
  async commit(partial: Partial<Change>, lines: readonly string[], author: Author): Promise<void> {
    const { directory, store, history, view, removedMachines, records } = this.#deps;
    const change: Change = { ...noChange, ...partial };
    const number = this.#number + 1;
    const removedIds = change.removed.map((node) => node.id);
    const savedGroups = change.savedGroups.map(({ after }) => after);
    const record = await history.writesOf({
      ...author,
      number,
      atMs: view().nowMs,
      summary: summaryOf(change),
      lines: shortened(lines, linesKept),
      before: await inSlices(beforeOf(change)),
      removedIds,
    });
    const removedGroups = change.removedGroups.map(({ name }) => name);
    const savedServices = change.savedServices.map(({ after }) => after);
    const removedServices = change.removedServices.map(({ name }) => name);
    const { added, updated, siteFiles } = change;
    if (removedIds.length > 0) await records?.flush();
    const removals = await mapInSlices(change.removed, (node) => ({
      node,
      wasUp: this.isUp(node),
      lastBoot: records?.lastBootOf(node),
    }));
    const returns = await removedMachines.returnsOf(added);
    const numbered = await store.apply({
      added,
      formerIds: new Map(returns.map(({ node, records: kept }) => [node, kept.session?.nodeId])),
      updated,
      removedIds,
      savedGroups,
      removedGroups,
      savedServices,
      removedServices,
      siteFiles,
      record,
      kept: await removedMachines.writesOfRemovals(removals, number),
      restored: await removedMachines.writesOfReturns(returns),
    });
    this.#number = number;
    await inSlices(directory.applyInSteps([...updated.map(({ after }) => after), ...numbered], removedIds));
    directory.applyGroups(savedGroups);
    for (const name of removedGroups) directory.applyGroups([], name);
    directory.applyServices(savedServices, removedServices);
    directory.applySiteFiles(updatedSiteFiles(directory.siteFiles(), siteFiles));
    records?.prune(removedIds);
    // This must not wait for anything, because a report that came first would replace the records.
    for (const { node, records: kept } of returns)
      records?.restore(directory.byName(node.name) as ClusterNode, kept);
    for (const listener of this.#listeners) listener();
    if (removals.length + returns.length > 0) await removedMachines.load();
  }
}

/** Returns true if only rendering shows whether the settings are valid, because they have a template, a link or a time zone. */
function usesHeadFiles(settings: Settings | undefined): boolean {
  if (settings?.timezone !== undefined) return true;
  return Object.values(settings?.files ?? {}).some((file) => (file?.template ?? file?.link) !== undefined);
}
