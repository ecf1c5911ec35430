import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { HeadAccounts } from "../accounts/head-accounts.ts";
import { BootAccess } from "../boot/access.ts";
import { AddressBook } from "../boot/address-book.ts";
import { Admission, defaultTurnLimits } from "../boot/admission.ts";
import { commandLineMeter } from "../boot/command-line-meter.ts";
import { BootScripts } from "../boot/boot-scripts.ts";
import { type BootUrls, bootUrls } from "../boot/boot-urls.ts";
import { Credentials } from "../boot/credentials.ts";
import type { Config } from "../config/config.ts";
import { initializedMarker } from "../config/load.ts";
import { Frontend } from "../frontend/frontend.ts";
import { createImageCatalog } from "../image/versions.ts";
import { Inventory } from "../inventory/inventory.ts";
import { LiveDirectory } from "../inventory/live-directory.ts";
import { labOfConfig } from "../lab/paths.ts";
import { systemClock as clock } from "../lib/clock.ts";
import { AppError, messageOf } from "../lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../lib/log.ts";
import { JournalStore } from "../logs/store.ts";
import { hostArchitecture } from "../model/image-architecture.ts";
import type { ImageVersion } from "../model/image.ts";
import { inherited } from "../model/inherited.ts";
import type { NfsNodes } from "../nfs/clients.ts";
import { exportsOf, rootMount } from "../nfs/exports.ts";
import { generateSshHostKey } from "../nodeconfig/ssh-host-key.ts";
import { templateDirectory } from "../paths.ts";
import { accountSource } from "../overlay/account-source.ts";
import type { RunningHead, UseCaseDeps } from "../use-cases/deps.ts";
import { LiveUpdates } from "../overlay/live-updates.ts";
import { headName, NodeFiles, type Programs } from "../overlay/node-files.ts";
import { createUseCases, type UseCases } from "../use-cases/use-cases.ts";
import { SlurmCluster } from "../slurm/cluster.ts";
import { BootStore } from "../store/boot-store.ts";
import { type Database, openDatabase } from "../store/database.ts";
import { HistoryStore } from "../store/history-store.ts";
import { JobRulesTable } from "../store/job-rules-table.ts";
import { LeaseLog } from "../store/leases/lease-log.ts";
import { NodeStore } from "../store/node-store.ts";
import { NodeValuesStore } from "../store/node-values-store.ts";
import { SecretStore } from "../store/secret-store.ts";
import { SlurmStore } from "../store/slurm-store.ts";
import { StorageStore } from "../store/storage-store.ts";
import { TokenStore } from "../store/token-store.ts";
import { TrustStore } from "../store/trust-store.ts";
import { WipeOrders } from "../store/wipe-orders.ts";
import { ownAddressCheck } from "../system/own-addresses.ts";
import { createTemplates } from "../template/engine.ts";
import { RefusalLog } from "../tracker/refusal-log.ts";
import { StorageWatch } from "../tracker/storage-watch.ts";
import { Tracker } from "../tracker/tracker.ts";
import { Registry } from "../trust/registry.ts";

/** The head without its network servers. Commands also open it directly when no head is running. */
export type Core = UseCaseDeps & {
  useCases: UseCases;
  /** Changes with every change of the inventory. */
  inventoryRevision: () => number;
  credentials: Credentials;
  access: BootAccess;
  addresses: AddressBook;
  refusals: RefusalLog;
  nfsNodes: NfsNodes;
  /** The boot URLs for IPv6, if the site has it. */
  urls6: BootUrls | undefined;
  registry: Registry;
  /** Undefined unless nodes get the head's accounts. */
  accounts: HeadAccounts | undefined;
  /** Features of the head contribute files to nodes with its `addSource`. */
  nodeFiles: NodeFiles;
  /** Returns the agent's programs, for nodes and for the head itself. */
  programs: () => Promise<Programs>;
  /** Makes the state of the network servers available to the services. */
  setRunning: (running: RunningHead) => void;
  close: () => Promise<void>;
};

/**
 * Opens and locks the store. With the `purpose` of `init` it may create a cluster where one was before.
 * @throws AppError if another process holds it, or it is lost, damaged or from a newer version
 */
export async function openCore(
  config: Config,
  { log, purpose, searchPath = "" }: { log: Log; purpose?: "init" | "serve"; searchPath?: string },
): Promise<Core> {
  const isKnown = config.salvaged === true || existsSync(initializedMarker(config.file));
  const creation = purpose === "init" ? "explicitly" : isKnown ? "never" : "if-unused";
  const database = await openDatabase(config.stateDirectory, creation);
  try {
    database.checkKeys();
    const core = await compose(config, database, log, searchPath);
    if (purpose === "serve") core.inventory.checkServable();
    return core;
  } catch (error) {
    await database.close();
    throw error;
  }
}

async function compose(config: Config, database: Database, log: Log, searchPath: string): Promise<Core> {
  const state = createState(config, database, log);
  const { directory, tracker, credentials, storage, wipeOrders, jobRules, leaseLog } = state;
  const inventory = createInventory(state);
  const registry: Registry = createRegistry(state, () => frontend.backendIds());
  for (const each of [
    inventory,
    credentials,
    state.addresses,
    state.tokenStore,
    tracker,
    storage,
    wipeOrders,
    jobRules,
    state.slurm,
    registry,
  ])
    await each.load().catch((error: unknown) => {
      if (error instanceof AppError) throw error;
      // The message of a JSON error quotes the text, which may be a secret.
      const reason = error instanceof SyntaxError ? "a stored value is not valid JSON" : messageOf(error);
      throw database.health.damaged(reason, error);
    });

  const accounts = config.accounts.enabled ? new HeadAccounts(config, log) : undefined;
  if (accounts !== undefined) state.nodeFiles.addSource(accountSource(accounts));
  state.nodeFiles.addSource(state.slurm.fileSource);
  const bootScripts = createBootScripts(state);
  const liveUpdates = new LiveUpdates({
    ...state,
    planOf: (node) => bootScripts.planOf(node),
    bootedImage: (node) => tracker.bootFactsOf(node).image,
    phaseOf: (node) => tracker.stateOf(node).phase,
    authority: () => registry.authorityCertificate(),
  });
  const overlay = createOverlayRenderer(state);
  const frontend = new Frontend({ ...state, addressOf: (node) => registry.addressOf(node), searchPath, log });
  inventory.onCommit(() => void frontend.sync());

  let running: RunningHead | undefined;
  const deps: UseCaseDeps = {
    ...state,
    inventory,
    registry,
    frontend,
    bootScripts,
    crossPrograms: state.nodeFiles.crossPrograms,
    loaderFor: (node) => inherited("loader", node, directory, config).value,
    liveUpdates,
    overlay: async (node, token, given) => {
      const image =
        given ?? (token === undefined ? bootScripts.planOf(node).image : bootScripts.scriptedImage(node));
      return liveUpdates.forBoot(node, await overlay(node, token, image), image);
    },
    labDriver: labDriverOf(config),
    running: () => running,
  };
  return {
    ...deps,
    useCases: createUseCases(deps),
    inventoryRevision: directory.revision,
    credentials,
    access: state.access,
    addresses: state.addresses,
    refusals: state.refusals,
    nfsNodes: nfsNodesOf(state),
    urls6: state.urls6,
    registry,
    accounts,
    nodeFiles: state.nodeFiles,
    programs: state.nodeFiles.programs,
    setRunning: (value) => {
      running = value;
    },
    close: async () => {
      await tracker.flush();
      await credentials.stop();
      await state.addresses.stop();
      await leaseLog.close();
      await database.close();
    },
  };
}

/** The stores and their in-memory views, not yet loaded. */
type State = Omit<
  UseCaseDeps,
  | "inventory"
  | "registry"
  | "frontend"
  | "bootScripts"
  | "loaderFor"
  | "overlay"
  | "running"
  | "liveUpdates"
  | "labDriver"
  | "crossPrograms"
> &
  Pick<Core, "credentials" | "access" | "addresses" | "refusals" | "urls6"> & {
    directory: LiveDirectory;
    nodeStore: NodeStore;
    nodeFiles: NodeFiles;
  };

function createState(config: Config, database: Database, log: Log): State {
  const directory = new LiveDirectory();
  const retryLog = withoutRepeatedErrors(log, clock);
  const bootStore = new BootStore(database, { bootsKept: () => bootsKept(directory.count()) });
  const tracker: Tracker = new Tracker({
    directory,
    store: bootStore,
    clock,
    log: retryLog,
    onOffered: (event, node) => accessControl.addresses.observe(event, node),
  });
  const accessControl = createAccessControl({ config, database, directory, tracker }, log);
  const storageStore = new StorageStore(database);
  const urls = bootUrls(config.address, config.ports.http);
  return {
    ...accessControl,
    config,
    database,
    directory,
    bootStore,
    tracker,
    urls,
    urls6: config.ipv6 === undefined ? undefined : bootUrls(config.ipv6.address, config.ports.http),
    catalog: createImageCatalog(config.imageStore),
    leaseLog: new LeaseLog(config.stateDirectory, log),
    nodeStore: new NodeStore(database),
    nodeFiles: new NodeFiles(config, urls.base),
    history: new HistoryStore(database),
    tokenStore: new TokenStore(database),
    journals: new JournalStore(
      join(config.stateDirectory, "logs"),
      config.networkServices.logMebibytes * 2 ** 20,
      directory.nodes,
    ),
    credentials: new Credentials(new SecretStore(database), (error) =>
      retryLog.error({ error: messageOf(error) }, "cannot save boot IDs; retrying"),
    ),
    wipeOrders: new WipeOrders(storageStore),
    storage: new StorageWatch({
      store: storageStore,
      record: tracker.record,
      subjectOf: (node) => tracker.subjectOf(node),
      clock,
      log,
    }),
    jobRules: new JobRulesTable(new NodeValuesStore(database, "job_rules")),
    slurm: new SlurmCluster({
      config,
      directory,
      headName: headName(),
      store: new SlurmStore(database),
      hardwareOf: (nodeIds) => tracker.hardwareOf(nodeIds),
    }),
  };
}

function createAccessControl(
  { config, database, directory, tracker }: Pick<State, "config" | "database" | "directory" | "tracker">,
  log: Log,
): Pick<Core, "access" | "addresses" | "refusals"> {
  const refusals = new RefusalLog({
    record: tracker.record,
    subjectOf: (node) => tracker.subjectOf(node),
    clock,
    log,
  });
  const addresses = new AddressBook({
    directory,
    store: new NodeValuesStore(database, "node_addresses"),
    networks: config.networks,
    ipv6: config.ipv6?.address,
    phaseOf: (node) => tracker.stateOf(node).phase,
    discovered: (mac) => tracker.machineAt(mac),
    onUnsaved: (error) => log.error({ error: messageOf(error) }, "cannot save node addresses; retrying"),
  });
  const access = new BootAccess({
    addresses,
    natAddresses: config.boot.natAddresses,
    isHeadAddress: ownAddressCheck([config.address, config.ipv6?.address ?? []].flat()),
    stateOf: (node) => tracker.stateOf(node),
    refuse: refusals.record,
    clock,
  });
  return { access, addresses, refusals };
}

function labDriverOf({ file }: Config): UseCaseDeps["labDriver"] {
  const lab = labOfConfig(file);
  return lab === undefined
    ? undefined
    : async () => (await import("../lab/power-driver.ts")).labPowerDriver(lab);
}

function nfsNodesOf({ directory, addresses, tracker }: State): NfsNodes {
  return {
    inputs: () => [directory.revision(), addresses.revision()],
    addresses: () => addresses.systemAddresses(),
    count: directory.count,
    anyRunning: () =>
      directory.nodes().some((node) => ["starting", "root", "up"].includes(tracker.stateOf(node).phase)),
  };
}

function createInventory({
  config,
  directory,
  nodeStore,
  nodeFiles,
  history,
  tracker,
  catalog,
  urls,
}: State): Inventory {
  const rootArgument = rootArgumentOf(config);
  return new Inventory({
    store: nodeStore,
    directory,
    history,
    renderFaults: (nodes, proposed) => nodeFiles.faults(nodes, proposed),
    isUp: (node) => tracker.stateOf(node).phase === "up",
    view: () => ({
      directory,
      site: config,
      hasImage: (reference) => catalog.find(reference) !== undefined,
      headName: headName(),
      commandLineLength: commandLineMeter({ site: config, catalog, urls, rootArgument }),
      get discovered() {
        return tracker.discovered();
      },
      nowMs: clock.nowMs(),
      makeMachineId: () => randomBytes(16).toString("hex"),
      makeSshHostKey: () => generateSshHostKey("provision"),
    }),
  });
}

function createRegistry(
  { config, database, directory, jobRules, slurm }: State,
  backends: () => ReadonlySet<number>,
): Registry {
  return new Registry({
    store: new TrustStore(database),
    nodes: directory.nodes,
    jobRules: (nodeId) => slurm.mexecRules(nodeId, jobRules.of(nodeId)),
    inputs: () => [directory.revision(), jobRules.revision(), slurm.setup],
    groupsOf: ({ groups }) => directory.lineage(groups).map(({ group }) => group.name),
    backends,
    head: { name: headName(), address: config.address },
    ...config.cluster,
  });
}

function createBootScripts({
  config,
  directory,
  tracker,
  catalog,
  credentials,
  access,
  urls,
  urls6,
  nodeFiles,
}: State): BootScripts {
  const loaderTemplates = (name: string) => createTemplates(templateDirectory(name), `templates/${name}`);
  return new BootScripts({
    directory,
    nodeSeenAt: (mac) => tracker.nodeSeenAt(mac),
    firmwareOf: (node, mac) => tracker.firmwareOf(node, mac),
    bootFactsOf: (node) => tracker.bootFactsOf(node),
    // The compiler runs while the machine fetches its kernel and initrd.
    onBoot: ({ architecture }) => {
      if (architecture !== hostArchitecture) void nodeFiles.crossPrograms.of(architecture);
    },
    catalog,
    credentials,
    access,
    urls: { ipv4: urls, ipv6: urls6 },
    clock,
    templates: {
      ipxe: loaderTemplates("ipxe"),
      grub: loaderTemplates("grub"),
      pxelinux: loaderTemplates("pxelinux"),
    },
    record: tracker.record,
    admission: new Admission({ ...defaultTurnLimits, machines: config.boot.concurrent }),
    elapsedMs: () => performance.now(),
    image: config.image,
    kernelArguments: config.kernelArguments,
    rootArgument: rootArgumentOf(config),
  });
}

/** Returns a function that gives the value of `root=` for an image on NFS. */
function rootArgumentOf(config: Config): (image: ImageVersion) => string {
  const nfsExports = exportsOf(config);
  return (image) => {
    const { source, options } = rootMount(nfsExports, image.root);
    return `nfs4:${source}:${options}`;
  };
}

function createOverlayRenderer({
  directory,
  nodeFiles,
  nodeStore,
  credentials,
  wipeOrders,
}: State): UseCaseDeps["overlay"] {
  return async (node, token, image) =>
    nodeFiles.of(node, directory, {
      ...(image && { image }),
      token: token ?? "0".repeat(64),
      sshHostKey: await nodeStore.sshHostKey(node.id),
      logToken: credentials.logToken(node),
      storage: {
        mark: credentials.storageMark(node.machineId),
        wipe: token === undefined ? undefined : await wipeOrders.carry(node.id, token),
      },
    });
}

/** Returns how many boots are retained per machine: 20, or fewer in a large cluster to bound the database. */
function bootsKept(nodes: number): number {
  return Math.max(3, Math.min(20, Math.floor(100_000 / Math.max(1, nodes))));
}
