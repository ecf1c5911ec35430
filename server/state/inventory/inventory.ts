import pLimit from "p-limit";
import { pollSockets } from "../../base/lib/slices.ts";
import { AppError, type ValidationError } from "../../base/lib/errors.ts";
import type { Ipv4 } from "../../base/lib/ipv4.ts";
import type { Description } from "../model/description.ts";
import type { Consent } from "../model/hazards.ts";
import type { ClusterNode, SshHostKey } from "../model/node.ts";
import { shortened } from "../model/plan-text.ts";
import { effectiveSettings } from "../model/settings/effective.ts";
import { usesHeadFiles } from "../model/settings/head-files.ts";
import { privatePathsOf } from "../model/settings/secret-files.ts";
import type { Author, HistoryStore } from "../store/history-store.ts";
import type { HistoryWrites, InventoryChange, NodeStore } from "../store/node-store.ts";
import type { KeptRecords, LastBoot, Removal, RemovedMachines } from "../store/removed-machines.ts";
import { beforeOf, type Change, type InventoryView, linesKept, summaryOf } from "./change.ts";
import { AddressProbes, type ProbeAddresses } from "./address-probes.ts";
import { rememberBmcs } from "./moved-bmcs.ts";
import type { LiveDirectory } from "./live-directory.ts";
import { type Draft, refuseUnaccepted, Review, type Verdict } from "./rules/review.ts";
import type { Rules } from "./rules/rule.ts";
import { addressError, bmcReservationError } from "./validate/change.ts";
import { inventoryErrors } from "./validate/inventory.ts";
import { sizeErrors } from "./validate/size.ts";
import { storedTextErrors } from "./validate/text.ts";
import { siteFilesOf } from "../model/site-files.ts";
import { updatedSiteFiles } from "./site-file-change.ts";

type StoreFields = Required<Omit<InventoryChange, "formerIds" | "record" | "kept" | "restored">> &
  Pick<Change, "siteFiles">;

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
  /** Returns the current state that a change is planned and validated against. */
  view: () => InventoryView;
  probeAddresses?: ProbeAddresses;
  history: HistoryStore;
  rules: Rules;
  /** Returns the errors that rendering these nodes, or the programs of their present images, find in the stored files. */
  storedFileErrors: (rendered: readonly ClusterNode[]) => Promise<readonly ValidationError[]>;
  /** Runs after a change has been stored and the lock released, so it may wait. Returns further warnings. */
  afterCommit?: (change: Change) => Promise<string[]>;
};

/** A use case plans this. `describe` runs before the change is stored, because it compares with the stored inventory. It may throw. */
export type Plan<Response> = Draft & {
  describe: (verdict: Verdict) => ChangeText<Response> | Promise<ChangeText<Response>>;
};

/** `lines` go into the history. If `isEmpty` is true, nothing is stored. */
export type ChangeText<Response> = { response: Response; lines: readonly string[]; isEmpty: boolean };

/** `force` also overrides the rules' refusals. */
type ChangeOptions = Consent & { dryRun?: boolean | undefined };

/**
 * The only writer of nodes, groups, HTTP services and the site's files. A use case passes `change` a function that plans, and `change`
 * runs the rules and stores the result.
 *
 * Changes run one at a time, so two requests cannot take the same address. A change is on disk before the directory,
 * which is the index in memory, shows it.
 */
export class Inventory {
  readonly isUp: InventoryView["isUp"];
  readonly #deps: InventoryDeps;
  readonly #listeners: (() => void)[] = [];
  readonly #serially = pLimit(1);
  #changeNumber = 0;
  /** The address probes of the current change. `exclusive` replaces them, so that no change uses the results of an earlier one. */
  #probes = new AddressProbes(undefined);
  /** A reviewed plan keeps its notes until another change is stored. */
  #reviews = new WeakMap<Change, Review>();
  /** These reviews have read the head's state during the current task of `exclusive`. */
  #currentReviews = new WeakSet<Review>();

  constructor(deps: InventoryDeps) {
    this.#deps = deps;
    this.isUp = deps.view().isUp;
  }

  /** The number of the newest change in the history. */
  get changeNumber(): number {
    return this.#changeNumber;
  }

  /** Loads the index from the database. Values that conflict with the configuration load too, so that they can be corrected. */
  async load(): Promise<void> {
    const { nodes, groups } = await this.#deps.store.load();
    this.#deps.directory.apply(nodes);
    this.#deps.directory.applyGroups(groups);
    this.#deps.directory.applyServices(await this.#deps.store.loadServices());
    this.#deps.directory.applySiteFiles(siteFilesOf(await this.#deps.store.loadSiteFiles()));
    await this.#deps.removedMachines.load();
    this.#changeNumber = await this.#deps.history.newest();
  }

  /** @throws AppError("invalid") if DHCP would give a node the address of the head or of a router */
  checkServable(site = this.#deps.view().site): void {
    const { directory } = this.#deps;
    const reserved = [site.address, ...site.networks.flatMap(({ router }) => router ?? [])];
    const errors = reserved
      .flatMap((ip) => directory.byIp(ip) ?? [])
      .map(({ name, ip }) => ({ path: [`node ${name}`], message: addressError(ip, site) ?? ip }));
    if (errors.length === 0) return;
    throw new AppError(
      "invalid",
      "the configuration conflicts with the addresses of nodes in the inventory",
      {
        errors,
        hint: "change the addresses of these nodes with provision set-node, or correct the configuration",
      },
    );
  }

  /** Returns the paths of the files and fields that are secret now. */
  secretPaths(): ReadonlySet<string> {
    const { directory } = this.#deps;
    return privatePathsOf([...directory.groups(), ...directory.nodes()]);
  }

  /** Returns the whole inventory, including secrets. */
  async describe(): Promise<Description> {
    const { directory, store } = this.#deps;
    const [groups, stored] = [directory.groups(), directory.nodes()];
    const keys = await store.sshHostKeys();
    const nodes = stored.map(({ id, sshPublicKey: _key, addedAtMs: _added, ...node }) => {
      const sshHostKey = keys.get(id);
      return sshHostKey === undefined ? node : { ...node, sshHostKey };
    });
    const services = directory.services();
    return { groups, nodes, ...(services.length === 0 ? {} : { services }) };
  }

  /** Returns the errors in stored addresses and settings that a later change of the configuration or of a template has caused. */
  async errors(): Promise<readonly ValidationError[]> {
    const { directory, view } = this.#deps;
    const [groups, nodes, { lineage }] = [directory.groups(), directory.nodes(), directory];
    const { site } = view();
    const addresses = nodes.map((node) =>
      [
        { path: ["node", node.name, "ip"], message: addressError(node.ip, site) },
        {
          path: ["node", node.name, "settings", "bmc", "address"],
          message: bmcReservationError(node, site),
        },
      ].flatMap(({ path, message }) => (message === undefined ? [] : [{ path, message }])),
    );
    const found = inventoryErrors({ groups, nodes, site, lineage });
    const refused = [...sizeErrors({ groups, nodes }), ...storedTextErrors(view())];
    const rendered = nodes.filter((node) => usesHeadFiles(effectiveSettings(node, directory)));
    return [...addresses.flat(), ...found, ...refused, ...(await this.#deps.storedFileErrors(rendered))];
  }

  /**
   * Plans a change, runs the rules, and stores the change unless it is empty or a dry run. `number` is its number in the history,
   * if it was stored. @throws AppError if a rule refuses it
   */
  async change<Response extends { warnings?: readonly string[] }>(
    planner: (view: InventoryView) => Plan<Response> | Promise<Plan<Response>>,
    options: ChangeOptions,
    author: Author,
  ): Promise<{ response: Response; number?: number }> {
    const { response, stored } = await this.exclusive(async (view) => {
      const plan = await planner(view);
      const verdict = await this.review(plan).verdict();
      refuseUnaccepted(verdict, options);
      const { response, lines, isEmpty } = await plan.describe(verdict);
      if (options.dryRun === true || isEmpty) return { response };
      await this.#commit(plan.change, lines, author);
      return { response, stored: { change: plan.change, number: this.#changeNumber } };
    });
    if (stored === undefined) return { response };
    const later = (await this.#deps.afterCommit?.(stored.change)) ?? [];
    const warnings = [...(response.warnings ?? []), ...later];
    return { response: later.length === 0 ? response : { ...response, warnings }, number: stored.number };
  }

  /** Returns the rules' review of a change, for a plan that is only shown or tried. Call it inside `exclusive`, or in a planner. */
  review(draft: Draft): Review {
    const review = this.#reviews.getOrInsertComputed(
      draft.change,
      () => new Review(draft, this.#viewWithProbes(), this.#deps.rules),
    );
    if (!this.#currentReviews.has(review)) review.forgetState();
    this.#currentReviews.add(review);
    return review;
  }

  /** Runs a task after all earlier ones have finished. The inventory does not change meanwhile. */
  exclusive<T>(task: (view: InventoryView) => Promise<T>): Promise<T> {
    return this.#serially(() => {
      this.#probes = new AddressProbes(this.#deps.probeAddresses);
      this.#currentReviews = new WeakSet();
      return task(this.#viewWithProbes());
    });
  }

  #viewWithProbes(): InventoryView {
    return Object.assign(this.#deps.view(), {
      probe: (ips: readonly Ipv4[]) => this.#probes.probe(ips),
      responderAt: (ip: Ipv4) => this.#probes.responderAt(ip),
    });
  }

  /** Runs `plan`, probes the addresses that it has chosen, and repeats it if a device replies at one. Call it in a planner. */
  withFreeAddresses<Result>(
    plan: () => Promise<Result>,
    chosenAddresses: (result: Result) => readonly Ipv4[],
  ): Promise<Result> {
    return this.#probes.planAroundDevices(this.#deps.view(), plan, chosenAddresses);
  }

  /** Stores a change and its history record in one transaction, then updates the directory. */
  async #commit(change: Change, lines: readonly string[], author: Author): Promise<void> {
    const { store, removedMachines, records } = this.#deps;
    const number = this.#changeNumber + 1;
    const stored = storeFields(change);

    await rememberBmcs(change, this.#deps.view());
    await pollSockets();
    const record = this.#historyRecord(change, number, lines, author);
    const removals = await this.#prepareRemovals(change.removed);
    // A machine that was removed earlier gets its records back when it is added again.
    const returns = await removedMachines.returnsOf(change.added);
    const added = await store.apply({
      ...stored,
      formerIds: new Map(returns.map(({ node, records: kept }) => [node, kept.session?.nodeId])),
      record,
      kept: await removedMachines.writesOfRemovals(removals, number),
      restored: await removedMachines.writesOfReturns(returns),
    });
    this.#changeNumber = number;
    this.#reviews = new WeakMap();

    const { directory } = this.#deps;
    directory.apply([...change.updated.map(({ after }) => after), ...added], stored.removedIds);
    this.#indexSharedObjects(stored);
    records?.prune(stored.removedIds);
    // Nothing may be awaited between indexing a node and this step: a report that arrived first would replace its records.
    for (const { node, records: kept } of returns)
      records?.restore(directory.byName(node.name) as ClusterNode, kept);
    for (const listener of this.#listeners) listener();
    if (removals.length + returns.length > 0) await removedMachines.load();
  }

  /** Returns the writes that add a change to the history, with the former state that a rollback needs. */
  #historyRecord(change: Change, number: number, lines: readonly string[], author: Author): HistoryWrites {
    return this.#deps.history.writesOf({
      ...author,
      number,
      atMs: this.#deps.view().nowMs,
      summary: summaryOf(change),
      lines: shortened(lines, linesKept),
      before: beforeOf(change),
      removedIds: change.removed.map(({ id }) => id),
    });
  }

  /** Writes the unsaved records of nodes, and returns the last state of those that are about to be removed. */
  async #prepareRemovals(removed: readonly ClusterNode[]): Promise<Removal[]> {
    const { records } = this.#deps;
    if (removed.length > 0) await records?.flush();
    const { hasBeenUp } = this.#deps.view();
    return removed.map((node) => ({
      node,
      wasUp: this.isUp(node),
      hasRun: hasBeenUp?.(node) !== false,
      lastBoot: records?.lastBootOf(node),
    }));
  }

  /** Applies the groups, HTTP services and site files of a stored change to the directory. */
  #indexSharedObjects(stored: StoreFields): void {
    const { directory } = this.#deps;
    directory.applyGroups(stored.savedGroups);
    for (const name of stored.removedGroups) directory.applyGroups([], name);
    directory.applyServices(stored.savedServices, stored.removedServices);
    directory.applySiteFiles(updatedSiteFiles(directory.siteFiles(), stored.siteFiles));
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
      directory.apply(changed.map(({ after }) => after));
    });
  }

  onCommit(listener: () => void): void {
    this.#listeners.push(listener);
  }
}

/** Converts a change to the form in which the store takes it. */
function storeFields(change: Change): StoreFields {
  return {
    added: change.added,
    updated: change.updated,
    removedIds: change.removed.map(({ id }) => id),
    savedGroups: change.savedGroups.map(({ after }) => after),
    removedGroups: change.removedGroups.map(({ name }) => name),
    savedServices: change.savedServices.map(({ after }) => after),
    removedServices: change.removedServices.map(({ name }) => name),
    siteFiles: change.siteFiles,
  };
}
