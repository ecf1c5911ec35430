import { existsSync } from "node:fs";
import { join } from "node:path";
import { adoptState, claimNewState, isUsedState } from "../state/store/head-areas.ts";
import { checkPresent } from "../state/store/database-file.ts";
import { bootIdTimestamp } from "../netboot/boot/boot-id.ts";
import { bootUrls } from "../netboot/boot/boot-urls.ts";
import type { Config } from "../state/config/config.ts";
import { initializedMarker } from "../state/config/load.ts";
import type { ActiveHead } from "../standby/member.ts";
import { readMembership, reservedAddresses } from "../standby/membership.ts";
import type { Pair } from "../standby/pair.ts";
import { withoutActiveHead } from "../standby/publisher.ts";
import { createImageCatalog } from "../nodes/image/versions.ts";
import { LiveDirectory } from "../state/inventory/live-directory.ts";
import { labOfConfig } from "../state/config/test-head.ts";
import { systemClock as clock } from "../base/lib/clock.ts";
import { AppError, messageOf, orUndefined } from "../base/lib/errors.ts";
import { type Log, withoutRepeatedErrors } from "../base/lib/log.ts";
import { WorkMonitor } from "../base/lib/work-monitor.ts";
import { JournalStore } from "../network-services/logs/store.ts";
import { UnknownBmcs } from "../network-services/management/unknown-bmcs.ts";
import { inherited } from "../state/model/inherited.ts";
import type { Restart } from "../state/model/member.ts";
import type { ClusterNode } from "../state/model/node.ts";
import type { Phase } from "../state/model/phase.ts";
import { RecoveryHistory } from "../nodes/recovery/history.ts";
import { type Database, openDatabase } from "../state/store/database.ts";
import { LeaseLog } from "../state/store/leases/lease-log.ts";
import { Identities } from "../nodes/tpm/identities.ts";
import { type AcceptTls, headTls } from "../nodes/trust/head-tls.ts";
import type { RunningHead, UseCaseDeps } from "../admin/use-cases/deps.ts";
import { ReportWatch } from "../admin/use-cases/report-watch.ts";
import { createUseCases, type UseCases } from "../admin/use-cases/use-cases.ts";
import { createStores } from "../state/store/stores.ts";
import { createTracking, type Tracking } from "../netboot/tracker/create.ts";
import { createDiscovery } from "../nodes/discovery/create.ts";
import { createHealth } from "../nodes/health/create.ts";
import { NodeTasks } from "../nodes/tasks/node-tasks.ts";
import { createPower } from "../nodes/power/create.ts";
import { createBmcs } from "../nodes/bmc/create.ts";
import { type BootFiles, createBootFiles } from "./boot-files.ts";
import { type BootAccessParts, createBootAccess } from "../netboot/boot/create.ts";
import { createInventory } from "./inventory.ts";
import { createNodeRecords } from "./returning-nodes.ts";
import { createWorkload } from "./workload.ts";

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
  /** Only a running head reports failing work. */
  workMonitor?: WorkMonitor;
  purpose?: "init" | "serve";
  searchPath?: string;
  active?: ActiveHead | undefined;
  pair?: Pair | undefined;
  restart?: Restart | undefined;
  /** Defaults to the driver of the lab that the configuration belongs to, if any. */
  labDriver?: UseCaseDeps["labDriver"];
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
  if (!isUsedState(config.stateDirectory)) {
    checkPresent(config.stateDirectory, creation);
    claimNewState(config.stateDirectory);
  }
  const database = await openDatabase(config.stateDirectory, creation, replication);
  try {
    database.checkKeys();
    const core = await compose(config, database, options);
    if (purpose === "serve") core.inventory.checkServable();
    // A full disk must not stop the head. Until the next attempt, the rules for releases without records apply.
    orUndefined(() => adoptState(config.stateDirectory, core.directory.nodes));
    return core;
  } catch (error) {
    await database.close();
    throw error;
  }
}

/** Creates the objects of the core, each after those that it uses, and loads their stored state. */
async function compose(config: Config, database: Database, options: CoreOptions): Promise<Core> {
  const { log, searchPath = "", active, pair, restart, labDriver = labDriverOf(config) } = options;
  const retryLog = withoutRepeatedErrors(log, clock);
  const directory = new LiveDirectory();
  const catalog = createImageCatalog(config.imageStore);
  const urls = bootUrls(config.address, config.ports.http);

  const stores = createStores(database, directory.count);
  const { nodeTables, jobRules } = stores;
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
    nodeTables,
    phaseOf,
    rulesOf: jobRules.of,
    hasBeenUp: (node) => tracker.stateOf(node).lastHeartbeatMs !== undefined,
    isLoading: (node) => bootFiles.bootQueue.isLoading(node),
    onReleased: (node) => nodeChecks.evaluate(node),
    log,
  });
  tracker.subscribe(recoveryHistory.observe);
  const { crashProblemOf } = recoveryHistory;
  const { nodeChecks, healthDrains, nodeNics } = createHealth({ ...base, ...tracking, crashProblemOf });

  // These decide which client may boot as a node, and which TPM it must have.
  const bootAccess: BootAccessParts = createBootAccess({
    ...base,
    ...tracking,
    runningNodes: () => runningNodes.current(),
    otherObstacle: (node) => (identities.needsTpm(node) ? "the node needs its TPM to boot" : undefined),
  });
  const { credentials, addresses } = bootAccess;
  const identities = new Identities({
    directory,
    nodeTables,
    secretOf: (text) => credentials.tpmSecret(text),
    isKexec: (node, bootId) => jobRules.of(node.id).rebooting?.kexec?.atMs === bootIdTimestamp(bootId),
    refuse: refusals.record,
    clock,
  });

  // These reach a node's hardware, through its BMC or its agent.
  const fence = active?.fence;
  const tasks = new NodeTasks(tracker);
  const power = createPower({ ...base, tracker, labDriver, fence, recoveryHistory });
  const memberAddresses = () => (pair === undefined ? [] : reservedAddresses(pair.membership().roster));
  const bmcs = createBmcs({ ...base, ...power, tracker, tasks, memberAddresses });

  const { slurm, registry, runningNodes, frontend } = createWorkload({
    ...base,
    credentials,
    tracker,
    nodeChecks,
    labDriver,
    pair,
    searchPath,
  });

  const discovery = createDiscovery({ ...base, tracker });
  const parts = { ...base, ...tracking, ...bootAccess, ...discovery, slurm, registry, runningNodes };
  const bootFiles: BootFiles = createBootFiles(parts);
  const records = createNodeRecords({ nodeTables, tracker, credentials });
  let running: RunningHead | undefined;
  const inventory = createInventory({ ...parts, ...bootFiles, pair, records, running: () => running });
  await load(database, [
    inventory,
    nodeTables,
    credentials,
    stores.tokenStore,
    tracker,
    stores.diskOwners,
    recoveryHistory,
    nodeChecks,
    healthDrains,
    stores.rolloutStore,
    stores.rotationStore,
    slurm,
    registry,
  ]);
  inventory.onCommit(() => void frontend.sync());

  const core: Omit<Core, "useCases"> = {
    ...parts,
    ...bootFiles,
    ...power,
    ...bmcs,
    tasks,
    workMonitor: options.workMonitor ?? new WorkMonitor(),
    reportWatch: new ReportWatch(),
    leaseLog,
    journals,
    unknownBmcs: new UnknownBmcs(),
    nodeNics,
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
    fence,
    restart,
    running: () => running,
    setRunning: (value) => void (running = value),
    close: () => close(core),
  };
  return Object.assign(core, { useCases: createUseCases(core) });
}

/** Writes what is still unsaved, and closes the stores. */
async function close(core: Omit<Core, "useCases">): Promise<void> {
  await core.power.stop();
  await core.incidents.flush();
  await core.tracker.flush();
  await core.credentials.stop();
  await core.smallInitrds.stop();
  await core.nodeTables.close();
  await core.leaseLog.close();
  await core.database.close();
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
