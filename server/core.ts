import { randomBytes } from "node:crypto";
import { Admission, defaultTurnLimits } from "./boot/admission.ts";
import { BootDesk } from "./boot/boot-desk.ts";
import { type BootUrls, bootUrls } from "./boot/boot-urls.ts";
import { Credentials } from "./boot/credentials.ts";
import type { Config } from "./config/config.ts";
import { createImageCatalog } from "./image/versions.ts";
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
import { inherited } from "./model/inherited.ts";
import type { ClusterNode } from "./model/node.ts";
import type { OverlayFile } from "./nodeconfig/overlay-file.ts";
import { headName, NodeFiles, type Programs } from "./services/node-files.ts";
import { generateSshHostKey } from "./nodeconfig/ssh-host-key.ts";
import { exportsOf, rootMount } from "./nfs/exports.ts";
import { templateDirectory } from "./paths.ts";
import type { RunningHead, ServiceDeps } from "./services/deps.ts";
import { createServices, type Services } from "./services/services.ts";
import { createTemplates } from "./template/engine.ts";
import { StorageWatch } from "./tracker/storage-watch.ts";
import { Tracker } from "./tracker/tracker.ts";
import { Registry } from "./trust/registry.ts";

/** The head without its network servers. Commands also open it directly when no head is running. */
export type Core = ServiceDeps & {
  services: Services;
  credentials: Credentials;
  /** The boot URLs for IPv6, if the site has it. */
  urls6: BootUrls | undefined;
  registry: Registry;
  /** Returns the agent's programs, for nodes and for the head itself. */
  programs: () => Promise<Programs>;
  /** Makes the state of the network servers available to the services. */
  setRunning: (running: RunningHead) => void;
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

  let running: RunningHead | undefined;
  const core = {
    config,
    database,
    directory,
    inventory,
    history,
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
    running: () => running,
  };
  return {
    ...core,
    services: createServices(core),
    setRunning: (value) => {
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
