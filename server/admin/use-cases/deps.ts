import type { BootAccess } from "../../netboot/boot/access.ts";
import type { AddressBook } from "../../netboot/boot/address-book.ts";
import type { BootScripts } from "../../netboot/boot/boot-scripts.ts";
import type { BootUrls } from "../../netboot/boot/boot-urls.ts";
import type { Credentials } from "../../netboot/boot/credentials.ts";
import type { Exchanges } from "../../netboot/boot/exchanges.ts";
import type { RackCaches } from "../../netboot/caches/rack-caches.ts";
import type { Config } from "../../state/config/config.ts";
import type { Frontend } from "../../workload/balancer/frontend.ts";
import type { HealthDrains } from "../../nodes/health/drains.ts";
import type { NodeChecks } from "../../nodes/health/node-checks.ts";
import type { Pair } from "../../standby/pair.ts";
import type { Inventory } from "../../state/inventory/inventory.ts";
import type { ListenerStatus, ComponentStatus } from "../../state/model/responses/head.ts";
import type { JournalStore } from "../../site/logs/store.ts";
import type { LoaderKind } from "../../state/model/arch.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { HeadFault } from "../../state/model/problem.ts";
import type { ImageCatalog, ImageVersion } from "../../state/model/image.ts";
import type { Fence, Restart } from "../../state/model/member.ts";
import type { ClusterNode, Lease } from "../../state/model/node.ts";
import type { PowerDriver } from "../../state/model/power.ts";
import type { OverlayFile } from "../../nodes/overlay/files/overlay-file.ts";
import type { RecoveryHistory } from "../../nodes/recovery/history.ts";
import type { PowerCycles } from "../../nodes/recovery/power-cycles.ts";
import type { SlurmCluster } from "../../workload/slurm/cluster.ts";
import type { SlurmSupervisor } from "../../workload/slurm/supervisor.ts";
import type { BootStore } from "../../state/store/boot-store.ts";
import type { Database } from "../../state/store/database.ts";
import type { HistoryStore } from "../../state/store/history-store.ts";
import type { JobRulesTable } from "../../state/store/job-rules-table.ts";
import type { LeaseLog } from "../../state/store/leases/lease-log.ts";
import type { RolloutStore } from "../../state/store/rollout-store.ts";
import type { RotationStore } from "../../state/store/rotation-store.ts";
import type { TokenStore } from "../../state/store/token-store.ts";
import type { WipeOrders } from "../../state/store/wipe-orders.ts";
import type { Identities } from "../../nodes/tpm/identities.ts";
import type { CrashWatch } from "../../netboot/tracker/crashes.ts";
import type { IncidentLog } from "../../netboot/tracker/incidents.ts";
import type { StorageWatch } from "../../netboot/tracker/storage-watch.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { CrossPrograms } from "../../nodes/overlay/cross-programs.ts";
import type { LiveUpdates } from "../../nodes/overlay/live-updates.ts";
import type { Registry } from "../../nodes/trust/registry.ts";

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
