import { BackupService } from "./backups.ts";
import { ClusterService } from "./cluster.ts";
import { ConsoleService } from "./consoles.ts";
import type { ServiceDeps } from "./deps.ts";
import { DiagnoseService } from "./diagnose.ts";
import { DiscoveryService } from "./discovery.ts";
import { DiskWipeService } from "./disk-wipes.ts";
import { EventService } from "./events.ts";
import { GroupService } from "./groups.ts";
import { FrontendService } from "./frontend.ts";
import { ImageService } from "./images.ts";
import { InventoryQueryService } from "./inventory-queries.ts";
import { JobRuleService } from "./job-rules.ts";
import { LeaseService } from "./leases.ts";
import { LoginService } from "./logins.ts";
import { MetricsService } from "./metrics/metrics.ts";
import { NodeLogService } from "./node-logs.ts";
import { NodeService } from "./nodes.ts";
import { PowerTargets } from "./power-targets.ts";
import { PowerService } from "./power.ts";
import { RackService } from "./rack.ts";
import { RenderService } from "./render.ts";
import { RunningJobService } from "./running-jobs.ts";
import { SlurmService } from "./slurm.ts";
import { SnapshotService } from "./snapshots.ts";
import { StatusService } from "./status.ts";
import { StoredDataService } from "./stored-data.ts";
import { TokenService } from "./tokens.ts";

/** Every use case of the head. Services take and return typed values and know nothing of flags, HTTP or terminals. */
export type Services = {
  nodes: NodeService;
  groups: GroupService;
  frontend: FrontendService;
  cluster: ClusterService;
  queries: InventoryQueryService;
  status: StatusService;
  rack: RackService;
  runningJobs: RunningJobService;
  logins: LoginService;
  diagnose: DiagnoseService;
  render: RenderService;
  images: ImageService;
  jobRules: JobRuleService;
  power: PowerService;
  consoles: ConsoleService;
  slurm: SlurmService;
  diskWipes: DiskWipeService;
  leases: LeaseService;
  discovery: DiscoveryService;
  events: EventService;
  nodeLogs: NodeLogService;
  snapshots: SnapshotService;
  backups: BackupService;
  storedData: StoredDataService;
  tokens: TokenService;
  metrics: MetricsService;
};

export function createServices(deps: ServiceDeps): Services {
  const leases = new LeaseService(deps);
  const powerTargets = new PowerTargets(deps);
  const power = new PowerService(deps, powerTargets);
  const status = new StatusService(deps, leases);
  const tokens = new TokenService(deps);
  return {
    nodes: new NodeService(deps),
    groups: new GroupService(deps),
    frontend: new FrontendService(deps),
    cluster: new ClusterService(deps),
    queries: new InventoryQueryService(deps),
    diagnose: new DiagnoseService(deps, power),
    status,
    rack: new RackService(deps),
    runningJobs: new RunningJobService(deps),
    logins: new LoginService(status, tokens),
    render: new RenderService(deps),
    images: new ImageService(deps),
    jobRules: new JobRuleService(deps),
    power,
    consoles: new ConsoleService(deps, powerTargets),
    slurm: new SlurmService(deps),
    diskWipes: new DiskWipeService(deps),
    leases,
    discovery: new DiscoveryService(deps),
    events: new EventService(deps),
    nodeLogs: new NodeLogService(deps),
    snapshots: new SnapshotService(deps),
    backups: new BackupService(deps),
    storedData: new StoredDataService(deps),
    metrics: new MetricsService(deps),
    tokens,
  };
}
