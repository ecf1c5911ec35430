import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { sequenceOf } from "../netboot/boot/boot-number.ts";
import { bootUrls } from "../netboot/boot/boot-urls.ts";
import { commandLineMeter } from "../netboot/boot/command-line-meter.ts";
import { newRootErrors } from "../netboot/boot/root-fit.ts";
import type { Config } from "../state/config/config.ts";
import { headName } from "../state/config/head-name.ts";
import { initializedMarker } from "../state/config/load.ts";
import { Frontend } from "../workload/balancer/frontend.ts";
import type { ActiveHead } from "../standby/member.ts";
import { otherHead, readMembership, reservedAddresses } from "../standby/membership.ts";
import type { Pair } from "../standby/pair.ts";
import { withoutActiveHead } from "../standby/publisher.ts";
import { createImageCatalog } from "../nodes/image/versions.ts";
import { Inventory } from "../state/inventory/inventory.ts";
import { LiveDirectory } from "../state/inventory/live-directory.ts";
import { labOfConfig } from "../testbed/lab/paths.ts";
import { systemClock as clock } from "../base/lib/clock.ts";
import { AppError, messageOf } from "../base/lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../base/lib/log.ts";
import { JournalStore } from "../site/logs/store.ts";
import { UnknownBmcs } from "../site/management/unknown-bmcs.ts";
import { inherited } from "../state/model/inherited.ts";
import type { Restart } from "../state/model/member.ts";
import type { ClusterNode } from "../state/model/node.ts";
import type { Phase } from "../state/model/phase.ts";
import { generateSshHostKey } from "../nodes/overlay/files/ssh-host-key.ts";
import { RecoveryHistory } from "../nodes/recovery/history.ts";
import { SlurmCluster } from "../workload/slurm/cluster.ts";
import { checkSlurmInventory } from "../workload/slurm/inventory-check.ts";
import { type Database, openDatabase } from "../state/store/database.ts";
import { MachineValuesStore } from "../state/store/machine-values-store.ts";
import { LeaseLog } from "../state/store/leases/lease-log.ts";
import { NodeValuesStore } from "../state/store/node-values-store.ts";
import { SlurmStore } from "../state/store/slurm-store.ts";
import { TrustStore } from "../state/store/trust-store.ts";
import { Identities } from "../nodes/tpm/identities.ts";
import { type AcceptTls, headTls } from "../nodes/trust/head-tls.ts";
import { Registry } from "../nodes/trust/registry.ts";
import type { RunningHead, UseCaseDeps } from "../admin/use-cases/deps.ts";
import { createUseCases, type UseCases } from "../admin/use-cases/use-cases.ts";
import { createStores } from "../state/store/stores.ts";
import { createTracking, type Tracking } from "../netboot/tracker/create.ts";
import { createDiscovery } from "../nodes/discovery/create.ts";
import { createHealth } from "../nodes/health/create.ts";
import { type BootFiles, createBootFiles } from "./boot-files.ts";
import { type BootAccessParts, createBootAccess } from "../netboot/boot/create.ts";

/** The head without its network servers. Commands also open it directly when no head is running. */
export type Core = UseCaseDeps &
  BootFiles & {
    useCases: UseCases;
    directory: LiveDirectory;
    acceptTls: AcceptTls;
    /** Makes the state of the network servers available to the use cases. */
    setRunning: (running: RunningHead) => void;
    close: () => Promise<void>;
  };

type CoreOptions = {
  log: Log;
  purpose?: "init" | "serve";
  searchPath?: string;
  active?: ActiveHead | undefined;
  pair?: Pair | undefined;
  restart?: Restart | undefined;
};

/**
 * Opens and locks the store. With the `purpose` of `init` it may create a cluster where one was before.
 * @throws AppError if another process holds it, or it is lost, damaged or from a newer version
 */
export async function openCore(config: Config, options: CoreOptions): Promise<Core> {
  const { purpose, active } = options;
  const isKnown = config.salvaged === true || existsSync(initializedMarker(config.file));
  const creation = purpose === "init" ? "explicitly" : isKnown ? "never" : "if-unused";
  const isMember = readMembership(config.stateDirectory) !== undefined;
  const replication = active?.publisher ?? (isMember && purpose !== "serve" ? withoutActiveHead : undefined);
  const database = await openDatabase(config.stateDirectory, creation, replication);
  try {
    database.checkKeys();
    const core = await compose(config, database, options);
    if (purpose === "serve") core.inventory.checkServable();
    return core;
  } catch (error) {
    await database.close();
    throw error;
  }
}

/** Creates the objects of the core, each after those that it uses, and loads their stored state. */
async function compose(config: Config, database: Database, options: CoreOptions): Promise<Core> {
  const { log, searchPath = "", active, pair, restart } = options;
  const retryLog = withoutRepeatedErrors(log, clock);
  const name = headName(config);
  const directory = new LiveDirectory();
  const catalog = createImageCatalog(config.imageStore);
  const urls = bootUrls(config.address, config.ports.http);

  const stores = createStores(database, directory.count);
  const { jobRules } = stores;
  const leaseLog = new LeaseLog(config.stateDirectory, log);
  const journalBytes = config.networkServices.logMebibytes * 2 ** 20;
  const journals = new JournalStore(join(config.stateDirectory, "logs"), journalBytes, directory.nodes);

  // The tracker follows the boots, and most of what follows reads it or records events in it.
  const base = { ...stores, config, directory, catalog, urls, log, retryLog };
  const tracking: Tracking = createTracking({
    ...base,
    onOffered: (event, node) => addresses.observe(event, node),
  });
  const { tracker, refusals } = tracking;
  const phaseOf = (node: ClusterNode): Phase => tracker.stateOf(node).phase;

  const recoveryHistory: RecoveryHistory = new RecoveryHistory({
    directory,
    defaults: config.recovery,
    store: new NodeValuesStore(database, "node_recovery"),
    phaseOf,
    rulesOf: jobRules.of,
    onReleased: (node) => nodeChecks.evaluate(node),
    onUnsaved: (error) => retryLog.error({ error: messageOf(error) }, "cannot save node recovery; retrying"),
  });
  tracker.subscribe(recoveryHistory.observe);
  const { crashProblemOf } = recoveryHistory;
  const { nodeChecks, healthDrains } = createHealth({ ...base, ...tracking, crashProblemOf });

  // These decide which client may boot as a node, and which TPM it must have.
  const bootAccess: BootAccessParts = createBootAccess({
    ...base,
    ...tracking,
    otherObstacle: (node) => (identities.needsTpm(node) ? "the node needs its TPM to boot" : undefined),
  });
  const { credentials, addresses, exchanges } = bootAccess;
  const identities = new Identities({
    directory,
    store: new MachineValuesStore(database, "tpm_enrolments"),
    secretOf: (text) => credentials.tpmSecret(text),
    isKexec: (node, bootId) => jobRules.of(node.id).rebooting?.kexec?.atMs === sequenceOf(bootId),
    refuse: refusals.record,
    clock,
  });

  // These distribute work over the running nodes.
  const labDriver = labDriverOf(config);
  const slurm: SlurmCluster = new SlurmCluster({
    config,
    directory,
    headName: name,
    store: new SlurmStore(database),
    hardwareOf: (nodeIds) => tracker.hardwareOf(nodeIds),
    acceptedGpus: nodeChecks.expectedGpus,
    backendIds: () => frontend.backendIds(),
    hasLabDriver: labDriver !== undefined,
  });
  const registry: Registry = new Registry({
    store: new TrustStore(database),
    nodes: directory.nodes,
    jobRules: (nodeId) => slurm.mexecRules(nodeId, jobRules.of(nodeId)),
    inputs: () => [directory.revision(), jobRules.revision(), slurm.setup],
    groupsOf: ({ groups }) => directory.lineage(groups).map(({ group }) => group.name),
    backends: () => frontend.backendIds(),
    head: { name, address: config.address },
    standbyAddress: () => (pair && config.cluster.agent ? otherHead(pair.membership())?.address : undefined),
    users: config.cluster.users,
    rootJobs: config.cluster.rootJobs,
    gossipSlowdown: config.cluster.gossipSlowdown,
  });
  const addressOf: Registry["addressOf"] = (node) => registry.addressOf(node);
  const memberNumberOf: Registry["numberOf"] = (nodeId) => registry.numberOf(nodeId);
  const frontend = new Frontend({ config, directory, jobRules, addressOf, memberNumberOf, searchPath, log });

  const discovery = createDiscovery({ ...base, tracker });
  const parts = { ...base, ...tracking, ...bootAccess, ...discovery, slurm, registry };
  const bootFiles = createBootFiles(parts);
  const { nodeFiles, rootArgument } = bootFiles;

  // Validation caches its results for each site object, so the roster is read through a getter.
  const site = {
    ...config,
    get memberAddresses() {
      return pair === undefined ? [] : reservedAddresses(pair.membership().roster);
    },
  };
  const inventory = new Inventory({
    store: stores.nodeStore,
    directory,
    history: stores.history,
    renderFaults: (nodes, proposed) => nodeFiles.faults(nodes, proposed),
    rootErrors: (nodes, proposed) =>
      newRootErrors({ directory, catalog, defaultImage: config.image, tracker }, nodes, proposed),
    checkServers: (proposed) => checkSlurmInventory({ cluster: slurm, directory, catalog }, proposed),
    isUp: (node) => phaseOf(node) === "up",
    view: () => ({
      directory,
      site,
      hasImage: (reference) => catalog.find(reference) !== undefined,
      headName: name,
      dnsRecords: config.networkServices.dnsRecords,
      commandLineLength: commandLineMeter({ site: config, catalog, urls, rootArgument }),
      get discovered() {
        return tracker.discovered();
      },
      nowMs: clock.nowMs(),
      makeMachineId: () => randomBytes(16).toString("hex"),
      makeSshHostKey: () => generateSshHostKey("provision"),
    }),
  });
  await load(database, [
    inventory,
    credentials,
    addresses,
    exchanges,
    bootFiles.initrds,
    stores.tokenStore,
    stores.bmcAccounts,
    identities,
    tracker,
    tracking.storage,
    stores.wipeOrders,
    jobRules,
    recoveryHistory,
    nodeChecks,
    healthDrains,
    stores.rolloutStore,
    stores.rotationStore,
    slurm,
    registry,
  ]);
  inventory.onCommit(() => void frontend.sync());
  inventory.onCommit(() => exchanges.prune());
  inventory.onCommit(() => bootFiles.initrds.prune());

  let running: RunningHead | undefined;
  const core: Omit<Core, "useCases"> = {
    ...parts,
    ...bootFiles,
    leaseLog,
    journals,
    unknownBmcs: new UnknownBmcs(),
    nodeChecks,
    healthDrains,
    recoveryHistory,
    acceptTls: headTls(registry),
    identities,
    frontend,
    inventory,
    loaderFor: (node) => inherited("loader", node, directory, config).value,
    labDriver,
    searchPath,
    pair,
    fence: active?.fence,
    restart,
    running: () => running,
    setRunning: (value) => void (running = value),
    close: async () => {
      await useCases.power.stop();
      await tracking.incidents.flush();
      await tracker.flush();
      await credentials.stop();
      await addresses.stop();
      await bootFiles.smallInitrds.stop();
      await bootFiles.initrds.stop();
      await nodeChecks.stop();
      await recoveryHistory.stop();
      await leaseLog.close();
      await database.close();
    },
  };
  const useCases: UseCases = createUseCases(core);
  return Object.assign(core, { useCases });
}

/** Loads stored state in order. An unexpected error means that the database is damaged. */
async function load(database: Database, stores: readonly { load: () => Promise<unknown> }[]): Promise<void> {
  for (const store of stores)
    await store.load().catch((error: unknown) => {
      if (error instanceof AppError) throw error;
      // The message of a JSON error quotes the text, which may be a secret.
      const reason = error instanceof SyntaxError ? "a stored value is not valid JSON" : messageOf(error);
      throw database.health.damaged(reason, error);
    });
}

function labDriverOf({ file }: Config): UseCaseDeps["labDriver"] {
  const lab = labOfConfig(file);
  return lab === undefined
    ? undefined
    : async () => (await import("../testbed/lab/power-driver.ts")).labPowerDriver(lab);
}
