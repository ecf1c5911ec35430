import { randomBytes } from "node:crypto";
import type { Express } from "express";
import type { OverlayFile } from "./nodeconfig/overlay-file.ts";
import { templateDirectory } from "./paths.ts";
import { nodeAnswers, render, statusOf, why } from "./services/answers.ts";
import { Admission, defaultTurnLimits } from "./boot/admission.ts";
import { BootDesk } from "./boot/boot-desk.ts";
import { type BootUrls, bootUrls } from "./boot/boot-urls.ts";
import { Credentials } from "./boot/credentials.ts";
import type { Config } from "./config/config.ts";
import { eventAnswer, leaseAnswers, machineAnswer } from "./services/node-answers.ts";
import { apiApp } from "./api/api-routes.ts";
import { ImageLibrary } from "./image/library.ts";
import { createImageCatalog } from "./image/versions.ts";
import { imageUses } from "./services/image-uses.ts";
import { BootStore } from "./store/boot-store.ts";
import { type Database, openDatabase } from "./store/database.ts";
import { Inventory } from "./inventory/inventory.ts";
import { HistoryStore } from "./store/history-store.ts";
import { JobRulesTable } from "./store/job-rules-table.ts";
import { LeaseLog } from "./store/leases/lease-log.ts";
import { LiveDirectory } from "./inventory/live-directory.ts";
import { NodeStore } from "./store/node-store.ts";
import { NodeValuesStore } from "./store/node-values-store.ts";
import { SecretStore } from "./store/secret-store.ts";
import { StorageStore } from "./store/storage-store.ts";
import { TrustStore } from "./store/trust-store.ts";
import { WipeOrders } from "./store/wipe-orders.ts";
import { systemClock } from "./lib/clock.ts";
import { messageOf } from "./lib/errors.ts";
import type { Log } from "./lib/log.ts";
import type { PartStatus } from "./model/answers.ts";
import type { HeadFault } from "./model/head-fault.ts";
import type { LoaderKind } from "./model/arch.ts";
import { inherited } from "./model/inherited.ts";
import type { ImageCatalog } from "./model/image.ts";
import type { ClusterNode, Lease } from "./model/node.ts";
import { headName, NodeFiles, type Programs } from "./services/node-files.ts";
import { generateSshHostKey } from "./nodeconfig/ssh-host-key.ts";
import { exportsOf, rootMount } from "./nfs/exports.ts";
import { origins } from "./services/origins.ts";
import { jobStandings, setJobRules } from "./services/job-rules.ts";
import { createTemplates } from "./template/engine.ts";
import { StorageWatch } from "./tracker/storage-watch.ts";
import { Tracker } from "./tracker/tracker.ts";
import { Registry } from "./trust/registry.ts";
import { wipeDisks } from "./services/wipe-disks.ts";

/** What only a running head can tell. */
export type Running = {
  startedAtMs: number;
  parts: () => readonly PartStatus[];
  leases: () => readonly Lease[];
  /** What is wrong with the head's services that would stop a boot. */
  faults: () => readonly HeadFault[];
};

/** The parts of a core that answers are made of. */
export type OpenCore = Omit<Core, "api" | "library" | "run" | "close">;

/** Everything of the head but its network services: what a command needs when no head runs. */
export type Core = {
  config: Config;
  database: Database;
  directory: LiveDirectory;
  inventory: Inventory;
  tracker: Tracker;
  credentials: Credentials;
  catalog: ImageCatalog;
  desk: BootDesk;
  urls: BootUrls;
  /** The same by IPv6, where the site has it. */
  urls6: BootUrls | undefined;
  /** Which loader a node is given, or a machine that is none. */
  loaderFor: (node: ClusterNode | undefined) => LoaderKind;
  leaseLog: LeaseLog;
  bootStore: BootStore;
  storage: StorageWatch;
  wipeOrders: WipeOrders;
  jobRules: JobRulesTable;
  registry: Registry;
  /** What runs on nodes, and on the head as a member. */
  programs: () => Promise<Programs>;
  /** Without a token only to look at: no boot is given it. */
  overlay: (node: ClusterNode, token?: string) => Promise<readonly OverlayFile[]>;
  /** What is done with the versions of images. */
  library: ImageLibrary;
  /** The API (model/answers.ts), wherever it is served. */
  api: Express;
  /** Called once by a head that has started: from then on the API answers as a running head's. */
  run: (running: Running) => void;
  close: () => Promise<void>;
};

/** Opens the store for this process alone. @throws AppError when another process has it, or it is not sound. */
export async function openCore(config: Config, { log }: { log: Log }): Promise<Core> {
  const database = await openDatabase(config.stateDirectory);
  try {
    return await compose(config, database, log);
  } catch (error) {
    await database.close();
    throw error;
  }
}

async function compose(config: Config, database: Database, log: Log): Promise<Core> {
  const clock = systemClock;
  const directory = new LiveDirectory();
  const catalog = createImageCatalog(config.imageStore);
  const bootStore = new BootStore(database, { bootsKept: () => bootsKept(directory.count()) });
  const leaseLog = new LeaseLog(config.stateDirectory, log);
  const nodeStore = new NodeStore(database);
  const tracker = new Tracker({ directory, store: bootStore, clock, log });
  const credentials = new Credentials(new SecretStore(database), (error) =>
    log.error({ error: messageOf(error) }, "the numbers of boots could not be written, trying again"),
  );
  const templatesOf = (room: string) => createTemplates(templateDirectory(room), `templates/${room}`);
  const urls = bootUrls(config.address, config.ports.http);
  const urls6 = config.ipv6 === undefined ? undefined : bootUrls(config.ipv6.address, config.ports.http);
  const nfsExports = exportsOf(config);
  const desk = new BootDesk({
    directory,
    nodeSeenAt: (mac) => tracker.nodeSeenAt(mac),
    catalog,
    credentials,
    urls: { ipv4: urls, ipv6: urls6 },
    clock,
    templates: {
      ipxe: templatesOf("ipxe"),
      grub: templatesOf("grub"),
      pxelinux: templatesOf("pxelinux"),
    },
    record: tracker.record,
    admission: new Admission({ ...defaultTurnLimits, machines: config.boot.concurrent }),
    elapsedMs: () => performance.now(),
    image: config.image,
    kernelArguments: config.kernelArguments,
    rootArgument: (image) => {
      const { source, options } = rootMount(nfsExports, image.root);
      return `nfs4:${source}:${options}`;
    },
  });
  const nodeFiles = new NodeFiles(config, urls.base);
  const history = new HistoryStore(database);
  const inventory = new Inventory({
    store: nodeStore,
    directory,
    history,
    renderFaults: (nodes, proposed) => nodeFiles.faults(nodes, proposed),
    isUp: (node) => tracker.stateOf(node).phase === "up",
    view: () => ({
      directory,
      site: config,
      hasImage: (reference) => catalog.find(reference) !== undefined,
      get discovered() {
        return tracker.discovered();
      },
      nowMs: clock.nowMs(),
      makeMachineId: () => randomBytes(16).toString("hex"),
      makeSshHostKey: () => generateSshHostKey("provision"),
    }),
  });
  const storageStore = new StorageStore(database);
  const wipeOrders = new WipeOrders(storageStore);
  const storage = new StorageWatch({
    store: storageStore,
    record: tracker.record,
    subjectOf: (node) => tracker.subjectOf(node),
    clock,
    log,
  });
  const jobRules = new JobRulesTable(new NodeValuesStore(database, "job_rules"));
  const registry = new Registry({
    store: new TrustStore(database),
    nodes: directory.nodes,
    jobRules: jobRules.of,
    revision: () => directory.revision() + jobRules.revision(),
    groupsOf: ({ groups }) => directory.lineage(groups).map(({ group }) => group.name),
    head: { name: headName(), address: config.address },
    ...config.cluster,
  });
  const overlay = async (node: ClusterNode, token?: string): Promise<readonly OverlayFile[]> =>
    nodeFiles.of(node, directory, {
      token: token ?? "0".repeat(64),
      sshHostKey: await nodeStore.sshHostKey(node.id),
      storage: {
        mark: credentials.storageMark(node.machineId),
        wipe: token === undefined ? undefined : await wipeOrders.carry(node.id, token),
      },
    });
  await inventory.load();
  await credentials.load();
  await tracker.load();
  await storage.load();
  await wipeOrders.load();
  await jobRules.load();
  await registry.load();

  let running: Running | undefined;
  const core = {
    config,
    database,
    directory,
    inventory,
    tracker,
    credentials,
    catalog,
    desk,
    urls,
    urls6,
    loaderFor: (node: ClusterNode | undefined) => inherited("loader", node, directory, config).value,
    leaseLog,
    bootStore,
    storage,
    wipeOrders,
    jobRules,
    registry,
    programs: nodeFiles.programs,
    overlay,
  };
  const library = new ImageLibrary({
    store: config.imageStore,
    catalog,
    clock,
    uses: () => imageUses(core),
  });
  const leases = async (): Promise<readonly Lease[]> => running?.leases() ?? (await leaseLog.loadLeases());
  const api = apiApp({
    directory,
    inventory,
    history,
    log,
    events: {
      subscribe: (listener) =>
        tracker.subscribe((recorded) => listener(eventAnswer(recorded, directory), recorded.nodeId)),
    },
    status: async () => statusOf(core, running, (await leases()).length),
    nodeAnswers: (nodes) => nodeAnswers(core, nodes),
    origins: (nodes) => origins(core, nodes),
    leases,
    leaseAnswers: (some) => leaseAnswers(some, directory, clock.nowMs()),
    discovered: () => tracker.discovered().map(machineAnswer),
    images: async () => {
      const uses = await imageUses(core);
      return catalog.list().map((image) => ({ ...image, users: uses.ofVersion(image) }));
    },
    imageChanges: library,
    newestEvents: async (limit, nodeIds) => {
      await tracker.flush();
      const events = await bootStore.newestEvents(limit, nodeIds);
      return events.map((recorded) => eventAnswer(recorded, directory));
    },
    why: (subject) => why(core, running, subject),
    render: (name) => render(core, name),
    wipeDisks: (request) => wipeDisks(core, request),
    setJobRules: (request, by) => setJobRules(core, request, by),
    jobStandings: (range) => jobStandings(core, running !== undefined, range),
    snapshot: async () => ({
      file: await database.snapshot(`snapshot-${randomBytes(8).toString("hex")}.db`),
    }),
  });
  return {
    ...core,
    api,
    library,
    run: (value) => {
      running = value;
    },
    close: async () => {
      await tracker.flush();
      await credentials.stop();
      await leaseLog.close();
      await database.close();
    },
  };
}

/** Boots kept of each machine: twenty, in a large cluster fewer, or the record would outgrow everything else. */
function bootsKept(nodes: number): number {
  return Math.max(3, Math.min(20, Math.floor(100_000 / Math.max(1, nodes))));
}
