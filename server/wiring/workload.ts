import { isUnready } from "../netboot/tracker/readiness.ts";
import { headName } from "../state/config/head-name.ts";
import { bootsLocally } from "../state/model/settings/local-boot.ts";
import { Frontend } from "../workload/balancer/frontend.ts";
import { otherHead } from "../standby/membership.ts";
import { monotonicClock, systemClock } from "../base/lib/clock.ts";
import { JobRecordStore } from "../state/store/job-record-store.ts";
import { JobRecords } from "../workload/jobs/records.ts";
import type { Log } from "../base/lib/log.ts";
import { SlurmCluster } from "../workload/slurm/cluster.ts";
import { SlurmStore } from "../state/store/slurm-store.ts";
import { TrustStore } from "../state/store/trust-store.ts";
import { Registry } from "../nodes/trust/registry.ts";
import type { UseCaseDeps } from "../admin/use-cases/deps.ts";
import { RunningNodeWatch } from "../nodes/trust/running-nodes.ts";
import { joinedGroups } from "../state/model/lineage.ts";

type Deps = Pick<
  UseCaseDeps,
  | "config"
  | "credentials"
  | "database"
  | "directory"
  | "jobRules"
  | "labDriver"
  | "nodeChecks"
  | "nodeTables"
  | "pair"
  | "searchPath"
  | "tracker"
  | "unsupportedAgents"
> & { log: Log };

/** Creates the objects that distribute work over the running nodes. They refer to one another, so none can create the others. */
export function createWorkload(
  deps: Deps,
): Pick<UseCaseDeps, "slurm" | "registry" | "runningNodes" | "frontend" | "jobRecords"> {
  const { config, database, nodeTables, directory, tracker, credentials, jobRules, nodeChecks } = deps;
  const { unsupportedAgents, labDriver, pair, searchPath, log } = deps;
  const name = headName(config);
  const slurm: SlurmCluster = new SlurmCluster({
    config,
    directory,
    headName: name,
    store: new SlurmStore(database),
    hardwareOf: (nodeIds) => tracker.hardwareOf(nodeIds),
    acceptedGpus: nodeChecks.expectedGpus,
    backendIds: () => frontend.backendIds(),
    runningNodes: () => runningNodes.current(),
    hasLabDriver: labDriver !== undefined,
  });
  const registry: Registry = new Registry({
    store: new TrustStore(database, nodeTables, (binding) => registry.restore(binding)),
    nodes: directory.nodes,
    jobRules: (nodeId) => ({
      ...slurm.mexecRules(nodeId, jobRules.of(nodeId)),
      ...(unsupportedAgents.has(nodeId) && { blocked: true }),
    }),
    inputs: () => [directory.revision(), jobRules.revision(), slurm.setup, unsupportedAgents.revision()],
    groupsOf: ({ groups }) => joinedGroups(directory.lineage(groups)),
    backends: () => frontend.backendIds(),
    bootsLocally: (node) => bootsLocally(node, directory),
    head: { name, address: config.address },
    standbyAddress: () => (pair && config.cluster.agent ? otherHead(pair.membership())?.address : undefined),
    users: config.cluster.users,
    rootJobs: config.cluster.rootJobs,
    gossipSlowdown: config.cluster.gossipSlowdown,
  });
  const runningNodes: RunningNodeWatch = new RunningNodeWatch({ directory, tracker, credentials, registry });
  const frontend: Frontend = new Frontend({
    config,
    directory,
    jobRules,
    isUnready: (node) => isUnready(tracker, node),
    addressOf: (node) => registry.addressOf(node),
    memberNumberOf: (nodeId) => registry.numberOf(nodeId),
    searchPath,
    log,
  });
  const store = new JobRecordStore(database);
  const jobRecords = new JobRecords({
    store,
    directory,
    tracker,
    clock: systemClock,
    monotonic: monotonicClock,
  });
  return { slurm, registry, runningNodes, frontend, jobRecords };
}
