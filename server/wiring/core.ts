import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { HeadAccounts } from "../nodes/accounts/head-accounts.ts";
import { BootAccess } from "../netboot/boot/access.ts";
import { AddressBook } from "../netboot/boot/address-book.ts";
import { Admission, defaultTurnLimits } from "../netboot/boot/admission.ts";
import { bootOfToken, sequenceOf } from "../netboot/boot/boot-number.ts";
import { BootScripts } from "../netboot/boot/boot-scripts.ts";
import { type BootUrls, bootUrls } from "../netboot/boot/boot-urls.ts";
import { commandLineMeter } from "../netboot/boot/command-line-meter.ts";
import { Credentials } from "../netboot/boot/credentials.ts";
import { Exchanges } from "../netboot/boot/exchanges.ts";
import { newRootErrors } from "../netboot/boot/root-fit.ts";
import { RackCaches } from "../netboot/caches/rack-caches.ts";
import type { Config } from "../state/config/config.ts";
import { headName } from "../state/config/head-name.ts";
import { initializedMarker } from "../state/config/load.ts";
import { Frontend } from "../workload/balancer/frontend.ts";
import { HealthDrains } from "../nodes/health/drains.ts";
import { NodeChecks } from "../nodes/health/node-checks.ts";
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
import { identityOf } from "../state/model/boot-identity.ts";
import { hostArchitecture } from "../state/model/image-architecture.ts";
import { hasTlsInitrd, type ImageVersion } from "../state/model/image.ts";
import { inherited } from "../state/model/inherited.ts";
import type { Restart } from "../state/model/member.ts";
import type { ClusterNode } from "../state/model/node.ts";
import type { Phase } from "../state/model/phase.ts";
import type { RootForm } from "../netboot/boot/root-arguments.ts";
import { exportsOf, rootFileMount, rootMount } from "../netboot/nfs/exports.ts";
import { PortableRoots } from "../netboot/nfs/portable-roots.ts";
import { generateSshHostKey } from "../nodes/overlay/files/ssh-host-key.ts";
import { accountSource } from "../nodes/overlay/account-source.ts";
import { LiveUpdates } from "../nodes/overlay/live-updates.ts";
import { netconsoleSource } from "../nodes/overlay/netconsole-source.ts";
import { NodeFiles } from "../nodes/overlay/node-files.ts";
import { rootDiskSource } from "../nodes/overlay/root-disk-source.ts";
import { templateDirectory } from "../paths.ts";
import { RecoveryHistory } from "../nodes/recovery/history.ts";
import { SlurmCluster } from "../workload/slurm/cluster.ts";
import { checkSlurmInventory } from "../workload/slurm/inventory-check.ts";
import { BootStore } from "../state/store/boot-store.ts";
import { type Database, openDatabase } from "../state/store/database.ts";
import { EnrolmentStore } from "../state/store/enrolment-store.ts";
import { HistoryStore } from "../state/store/history-store.ts";
import { IncidentStore } from "../state/store/incident-store.ts";
import { JobRulesTable } from "../state/store/job-rules-table.ts";
import { LeaseLog } from "../state/store/leases/lease-log.ts";
import { NodeStore } from "../state/store/node-store.ts";
import { NodeValuesStore } from "../state/store/node-values-store.ts";
import { RolloutStore } from "../state/store/rollout-store.ts";
import { RotationStore } from "../state/store/rotation-store.ts";
import { SecretStore } from "../state/store/secret-store.ts";
import { SlurmStore } from "../state/store/slurm-store.ts";
import { StorageStore } from "../state/store/storage-store.ts";
import { TokenStore } from "../state/store/token-store.ts";
import { TrustStore } from "../state/store/trust-store.ts";
import { WipeOrders } from "../state/store/wipe-orders.ts";
import { ownAddressCheck } from "../state/host/own-addresses.ts";
import { createTemplates, type Templates } from "../base/template/engine.ts";
import { Identities } from "../nodes/tpm/identities.ts";
import { CrashWatch } from "../netboot/tracker/crashes.ts";
import { IncidentLog } from "../netboot/tracker/incidents.ts";
import { RefusalLog } from "../netboot/tracker/refusal-log.ts";
import { StorageWatch } from "../netboot/tracker/storage-watch.ts";
import { Tracker } from "../netboot/tracker/tracker.ts";
import { type AcceptTls, headTls } from "../nodes/trust/head-tls.ts";
import { Registry } from "../nodes/trust/registry.ts";
import type { RunningHead, UseCaseDeps } from "../admin/use-cases/deps.ts";
import { createUseCases, type UseCases } from "../admin/use-cases/use-cases.ts";

/** The head without its network servers. Commands also open it directly when no head is running. */
export type Core = UseCaseDeps & {
  useCases: UseCases;
  directory: LiveDirectory;
  refusals: RefusalLog;
  acceptTls: AcceptTls;
  portableRoots: PortableRoots;
  /** The boot URLs for IPv6, if the site has it. */
  urls6: BootUrls | undefined;
  /** Undefined unless nodes get the head's accounts. */
  accounts: HeadAccounts | undefined;
  /** Features of the head contribute files to nodes with its `addSource`. */
  nodeFiles: NodeFiles;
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
  const urls6 = config.ipv6 === undefined ? undefined : bootUrls(config.ipv6.address, config.ports.http);
  const wantsPortableRoots = config.nfs.portableRoots === true || config.isMember === true;
  const portableRoots = new PortableRoots(wantsPortableRoots && config.nfs.backend !== "none");
  const rootArgument = rootArgumentOf(config, portableRoots);

  // These stores depend on nothing but their files.
  const nodeStore = new NodeStore(database);
  const history = new HistoryStore(database);
  const tokenStore = new TokenStore(database);
  const bootStore = new BootStore(database, { bootsKept: () => bootsKept(directory.count()) });
  const storageStore = new StorageStore(database);
  const wipeOrders = new WipeOrders(storageStore);
  const jobRules = new JobRulesTable(new NodeValuesStore(database, "job_rules"));
  const rolloutStore = new RolloutStore(database);
  const rotationStore = new RotationStore(database);
  const leaseLog = new LeaseLog(config.stateDirectory, log);
  const journalBytes = config.networkServices.logMebibytes * 2 ** 20;
  const journals = new JournalStore(join(config.stateDirectory, "logs"), journalBytes, directory.nodes);

  // The tracker follows the boots, and most of what follows reads it or records events in it.
  const tracker: Tracker = new Tracker({
    directory,
    store: bootStore,
    clock,
    log: retryLog,
    foundProblems: (nodeId) => nodeChecks.problemsOf(nodeId),
    onOffered: (event, node) => addresses.observe(event, node),
  });
  const { record } = tracker;
  const subjectOf: Tracker["subjectOf"] = (node) => tracker.subjectOf(node);
  const phaseOf = (node: ClusterNode): Phase => tracker.stateOf(node).phase;
  const storage = new StorageWatch({ store: storageStore, record, subjectOf, clock, log });
  const refusals = new RefusalLog({ record, subjectOf, clock, log });
  const clocks = { clock, elapsedMs: () => performance.now() };
  const incidents = new IncidentLog({ store: new IncidentStore(database), tracker, ...clocks });
  const storedMilestone = bootStore.lastMilestone.bind(bootStore);
  const crashes = new CrashWatch({
    directory,
    tracker,
    incidents,
    storedMilestone,
    ...clocks,
    log: retryLog,
  });

  // These take a node that fails a health check out of service.
  const isUp = (node: ClusterNode): boolean => phaseOf(node) === "up";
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
  const nodeChecks: NodeChecks = new NodeChecks({
    directory,
    config,
    store: new NodeValuesStore(database, "expected_hardware"),
    reportOf: (node) => tracker.reportOf(node),
    storageOf: (nodeId) => storage.stateOf(nodeId),
    rulesOf: jobRules.of,
    crashProblemOf: recoveryHistory.crashProblemOf,
    onUnsaved: (error) => retryLog.error({ error: messageOf(error) }, "cannot save node hardware; retrying"),
    clock,
  });
  const healthDrains = new HealthDrains({
    checks: nodeChecks,
    directory,
    jobRules,
    isUp,
    record,
    subjectOf,
    clock,
    log: retryLog,
  });

  // These decide which client may boot as a node.
  const credentials = new Credentials(new SecretStore(database), (error) =>
    retryLog.error({ error: messageOf(error) }, "cannot save boot IDs; retrying"),
  );
  const addresses = new AddressBook({
    directory,
    store: new NodeValuesStore(database, "node_addresses"),
    networks: config.networks,
    ipv6: config.ipv6?.address,
    phaseOf,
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
  const exchanges = new Exchanges({
    directory,
    store: new NodeValuesStore(database, "node_exchanges"),
    requireTls: config.requireTls,
    otherObstacle: (node) => (identities.needsTpm(node) ? "the node needs its TPM to boot" : undefined),
  });
  const identities = new Identities({
    directory,
    store: new EnrolmentStore(database),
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

  // These render what a node boots.
  const accounts = config.accounts.enabled ? new HeadAccounts(config, log) : undefined;
  const authority = (): string => registry.authorityCertificate();
  const nodeFiles = new NodeFiles(config, urls.base, authority, () => rotationStore.hostKeyChanges());
  if (accounts !== undefined) nodeFiles.addSource(accountSource(accounts));
  nodeFiles.addSource(slurm.fileSource);
  nodeFiles.addSource(netconsoleSource(config.recovery.netconsole));
  const caches: RackCaches = new RackCaches({
    networks: config.networks,
    headAddress: config.address,
    nodes: directory.nodes,
    planner: () => bootScripts.planner(),
    log,
  });
  const bootScripts: BootScripts = new BootScripts({
    caches,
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
    exchanges,
    urls: { ipv4: urls, ipv6: urls6 },
    clock,
    templates: { ipxe: templatesOf("ipxe"), grub: templatesOf("grub"), pxelinux: templatesOf("pxelinux") },
    record,
    admission: new Admission({ ...defaultTurnLimits, machines: config.boot.concurrent }),
    elapsedMs: () => performance.now(),
    image: config.image,
    kernelArguments: config.kernelArguments,
    rebootsByDefault: config.recovery.reboot,
    rootArgument,
  });
  nodeFiles.addSource(
    rootDiskSource({
      catalog,
      planOf: (node) => bootScripts.planOf(node),
      urlsOf: (node, image) => {
        const mac = node.macs[0] ?? tracker.subjectOf(node)?.mac;
        return mac === undefined ? [] : bootScripts.rootUrls(identityOf(mac, node), node, image);
      },
      elapsedMs: () => performance.now(),
    }),
  );
  const liveUpdates = new LiveUpdates({
    config,
    directory,
    catalog,
    nodeFiles,
    planOf: (node) => bootScripts.planOf(node),
    bootedImage: (node) => tracker.bootFactsOf(node).image,
    phaseOf,
    hostKeyOf: (node) => nodeStore.sshHostKey(node.id),
    authority,
  });
  const overlay: Core["overlay"] = async (node, token, given) => {
    const image =
      given ?? (token === undefined ? bootScripts.planOf(node).image : bootScripts.scriptedImage(node));
    const files = await nodeFiles.of(node, directory, {
      ...(image && { image }),
      token: token ?? "0".repeat(64),
      bootId: bootOfToken(token ?? "0".repeat(64)),
      sshHostKey: await nodeStore.sshHostKey(node.id),
      logToken: credentials.logToken(node, hasTlsInitrd(image)),
      storage: {
        mark: credentials.storageMark(node.machineId),
        wipe: token === undefined ? undefined : await wipeOrders.carry(node.id, token),
      },
    });
    return liveUpdates.forBoot(node, files, image);
  };

  // Validation caches its results for each site object, so the roster is read through a getter.
  const site = {
    ...config,
    get memberAddresses() {
      return pair === undefined ? [] : reservedAddresses(pair.membership().roster);
    },
  };
  const inventory = new Inventory({
    store: nodeStore,
    directory,
    history,
    renderFaults: (nodes, proposed) => nodeFiles.faults(nodes, proposed),
    rootErrors: (nodes, proposed) =>
      newRootErrors({ directory, catalog, defaultImage: config.image, tracker }, nodes, proposed),
    checkServers: (proposed) => checkSlurmInventory({ cluster: slurm, directory, catalog }, proposed),
    isUp,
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
    tokenStore,
    identities,
    tracker,
    storage,
    wipeOrders,
    jobRules,
    recoveryHistory,
    nodeChecks,
    healthDrains,
    rolloutStore,
    rotationStore,
    slurm,
    registry,
  ]);
  inventory.onCommit(() => void frontend.sync());
  inventory.onCommit(() => exchanges.prune());

  let running: RunningHead | undefined;
  const core: Omit<Core, "useCases"> = {
    config,
    database,
    directory,
    catalog,
    urls,
    urls6,
    portableRoots,
    history,
    tokenStore,
    bootStore,
    wipeOrders,
    jobRules,
    rolloutStore,
    rotationStore,
    leaseLog,
    journals,
    tracker,
    storage,
    incidents,
    crashes,
    nodeChecks,
    healthDrains,
    recoveryHistory,
    refusals,
    credentials,
    addresses,
    access,
    exchanges,
    acceptTls: headTls(registry),
    identities,
    slurm,
    registry,
    frontend,
    accounts,
    nodeFiles,
    caches,
    bootScripts,
    liveUpdates,
    overlay,
    inventory,
    crossPrograms: nodeFiles.crossPrograms,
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
      await incidents.flush();
      await tracker.flush();
      await credentials.stop();
      await addresses.stop();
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

function templatesOf(loader: string): Templates {
  return createTemplates(templateDirectory(loader), `templates/${loader}`);
}

function labDriverOf({ file }: Config): UseCaseDeps["labDriver"] {
  const lab = labOfConfig(file);
  return lab === undefined
    ? undefined
    : async () => (await import("../testbed/lab/power-driver.ts")).labPowerDriver(lab);
}

/** Returns a function that gives the value of `root=` for an image on NFS. */
function rootArgumentOf(
  config: Config,
  roots: PortableRoots,
): (image: ImageVersion, form: RootForm) => string {
  const nfsExports = exportsOf(config);
  return (image, form) => {
    const { source, options } =
      form === "file" ? rootFileMount(nfsExports, roots.pathOf(image)) : rootMount(nfsExports, image.root);
    return `${form === "file" ? "nfsfile" : "nfs4"}:${source}:${options}`;
  };
}

/** Returns how many boots are retained per machine: 20, or fewer in a large cluster to bound the database. */
function bootsKept(nodes: number): number {
  return Math.max(3, Math.min(20, Math.floor(100_000 / Math.max(1, nodes))));
}
