import type { BootAccess } from "../boot/access.ts";
import type { AddressBook } from "../boot/address-book.ts";
import type { BootScripts } from "../boot/boot-scripts.ts";
import type { BootUrls } from "../boot/boot-urls.ts";
import type { Credentials } from "../boot/credentials.ts";
import type { Exchanges } from "../boot/exchanges.ts";
import type { RackCaches } from "../caches/rack-caches.ts";
import type { Config } from "../config/config.ts";
import type { Frontend } from "../frontend/frontend.ts";
import type { HealthDrains } from "../health/drains.ts";
import type { NodeChecks } from "../health/node-checks.ts";
import type { Pair } from "../heads/pair.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { ListenerStatus, ComponentStatus } from "../model/responses/head.ts";
import type { JournalStore } from "../logs/store.ts";
import type { LoaderKind } from "../model/arch.ts";
import type { Directory } from "../model/directory.ts";
import type { HeadFault } from "../model/head-fault.ts";
import type { ImageCatalog, ImageVersion } from "../model/image.ts";
import type { Fence, Restart } from "../model/member.ts";
import type { ClusterNode, Lease } from "../model/node.ts";
import type { PowerDriver } from "../model/power.ts";
import type { OverlayFile } from "../nodeconfig/overlay-file.ts";
import type { RecoveryHistory } from "../recovery/history.ts";
import type { PowerCycles } from "../recovery/power-cycles.ts";
import type { SlurmCluster } from "../slurm/cluster.ts";
import type { SlurmSupervisor } from "../slurm/supervisor.ts";
import type { BootStore } from "../store/boot-store.ts";
import type { Database } from "../store/database.ts";
import type { HistoryStore } from "../store/history-store.ts";
import type { JobRulesTable } from "../store/job-rules-table.ts";
import type { LeaseLog } from "../store/leases/lease-log.ts";
import type { RolloutStore } from "../store/rollout-store.ts";
import type { RotationStore } from "../store/rotation-store.ts";
import type { TokenStore } from "../store/token-store.ts";
import type { WipeOrders } from "../store/wipe-orders.ts";
import type { Identities } from "../tpm/identities.ts";
import type { CrashWatch } from "../tracker/crashes.ts";
import type { IncidentLog } from "../tracker/incidents.ts";
import type { StorageWatch } from "../tracker/storage-watch.ts";
import type { Tracker } from "../tracker/tracker.ts";
import type { CrossPrograms } from "../overlay/cross-programs.ts";
import type { LiveUpdates } from "../overlay/live-updates.ts";
import type { Registry } from "../trust/registry.ts";

/** State that exists only while the head's network servers run. */
export type RunningHead = {
  startedAtMs: number;
  /** False until every component has started. */
  hasStarted: () => boolean;
  /** Returns the state of the TCP listener of the REST API and the dashboard, if it is enabled. */
  listener?: () => ListenerStatus | undefined;
  slurm?: SlurmSupervisor;
  powerCycles?: PowerCycles;
  components: () => readonly ComponentStatus[];
  leases: () => readonly Lease[];
  /** Returns the problems of the head's servers that would stop a boot. */
  faults: () => readonly HeadFault[];
};

/** What use cases are built on. Each use case picks what it needs. */
export type UseCaseDeps = {
  config: Config;
  /** The directories in which the head looks for programs. */
  searchPath: string;
  database: Database;
  directory: Directory;
  inventory: Inventory;
  history: HistoryStore;
  tokenStore: TokenStore;
  journals: JournalStore;
  tracker: Tracker;
  catalog: ImageCatalog;
  bootScripts: BootScripts;
  urls: BootUrls;
  caches: RackCaches;
  leaseLog: LeaseLog;
  bootStore: BootStore;
  storage: StorageWatch;
  incidents: IncidentLog;
  crashes: CrashWatch;
  nodeChecks: NodeChecks;
  healthDrains: HealthDrains;
  recoveryHistory: RecoveryHistory;
  wipeOrders: WipeOrders;
  jobRules: JobRulesTable;
  rolloutStore: RolloutStore;
  rotationStore: RotationStore;
  slurm: SlurmCluster;
  liveUpdates: LiveUpdates;
  credentials: Credentials;
  access: BootAccess;
  identities: Identities;
  addresses: AddressBook;
  exchanges: Exchanges;
  registry: Registry;
  frontend: Frontend;
  /** Returns the loader of a node, or the one for unknown machines. */
  loaderFor: (node: ClusterNode | undefined) => LoaderKind;
  /**
   * Renders a node's overlay. Without a boot token the result is a preview that cannot be booted. `image` defaults to the
   * version that the node's script named or, in a preview, would name.
   */
  overlay: (node: ClusterNode, token?: string, image?: ImageVersion) => Promise<readonly OverlayFile[]>;
  crossPrograms: CrossPrograms;
  /** Loads the power driver for the machines of a lab. Undefined unless this is the head of a lab. */
  labDriver: (() => Promise<PowerDriver>) | undefined;
  /** These two are undefined unless this is the active head of a pair. */
  pair: Pair | undefined;
  fence: Fence | undefined;
  /** Undefined when a command has opened the store because no head is running. */
  restart: Restart | undefined;
  /** Returns undefined when a command has opened the store because no head is running. */
  running: () => RunningHead | undefined;
};
