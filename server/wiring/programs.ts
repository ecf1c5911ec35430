import { reported } from "../base/os/supervisor.ts";
import type { Config } from "../state/config/config.ts";
import { headName } from "../state/config/head-name.ts";
import { endHeadAgent, HeadAgent } from "../workload/local-agent/head-agent.ts";
import { systemClock as clock } from "../base/lib/clock.ts";
import type { Log } from "../base/lib/log.ts";
import type { BootProblem } from "../state/model/explanation.ts";
import { exportedPaths } from "../state/model/mounts.ts";
import { mayBeRunning } from "../state/model/root-readers.ts";
import { pausesSlurm } from "../state/model/rotation.ts";
import type { NfsNodes } from "../netboot/nfs/clients.ts";
import type { NfsServer } from "../netboot/nfs/server.ts";
import { ownSystemRefusal } from "../nodes/power/own-system.ts";
import { SlurmSupervisor } from "../workload/slurm/supervisor.ts";
import { atStart, type Component } from "../state/host/components.ts";
import { endpoint } from "./boot-servers.ts";
import type { Core } from "./core.ts";
import { slurmStatus } from "../workload/slurm/findings.ts";

// NFS, Slurm and the head's agent as components of the head.

export function nfsNodes({
  directory,
  addresses,
  tracker,
}: Pick<Core, "directory" | "addresses" | "tracker">): NfsNodes {
  return {
    inputs: () => [directory.revision(), addresses.revision()],
    addresses: () => addresses.systemAddresses(),
    count: directory.count,
    anyRunning: () => directory.nodes().some((node) => mayBeRunning(tracker.stateOf(node), clock.nowMs())),
  };
}

export function nfsComponent(config: Config, nfs: NfsServer): Component {
  return {
    name: "nfs",
    ...nfs,
    status: () => {
      const { state, restarts, backend, message, unconfined, problems } = reported(nfs.status());
      const server = `${backend ?? "no server"} at ${endpoint(config, config.ports.nfs)}`;
      const restarted = restarts === 0 ? "" : `, restarted ${restarts} time${restarts === 1 ? "" : "s"}`;
      const detail = `${server}${restarted}${message === undefined ? "" : `: ${message}`}`;
      const counters = { restarts, ...(unconfined ? { unconfined: 1 } : {}) };
      return { state, detail, counters, problems: state === "running" ? problems : [] };
    },
  };
}

export function nfsProblems(nfs: NfsServer): BootProblem[] {
  const { state, message } = nfs.status();
  if (state === "running") return [];
  return [
    {
      stops: "root",
      message: `NFS is unavailable (state: ${state})${message === undefined ? "" : `: ${message}`}`,
      hint: "provision status",
    },
  ];
}

/** Returns the head's agent. `formerAgent` connects to the agent of a previous head, or stops it if the head has no agent. */
export function agentComponents(
  {
    config,
    registry,
    nodeFiles,
    frontend,
    exportHolders,
    jobRecords,
    pair,
  }: Pick<Core, "config" | "exportHolders" | "registry" | "nodeFiles" | "frontend" | "jobRecords" | "pair">,
  searchPath: string,
  log: Log,
): { formerAgent: Component; component?: Component; isOutdated: () => boolean } {
  const name = "agent";
  if (!config.cluster.agent) {
    const formerAgent = atStart(name, () => endHeadAgent(config.stateDirectory));
    return { formerAgent, isOutdated: () => false };
  }
  const agent = new HeadAgent({
    config,
    exports: exportedPaths(config).filter((path) => !exportHolders.leftOut.has(path)),
    registry,
    programs: nodeFiles.programs,
    loadLink: frontend.loadLink,
    answerJobRequest: (request) => jobRecords.answerHead(pair?.membership().self.name ?? "", request),
    name: headName(config),
    endsWithHead: config.isMember === true,
    searchPath,
    clock,
    log,
  });
  const stop = (): Promise<void> => agent.stop();
  return {
    formerAgent: { name: "former-agent", start: async () => agent.hold(), stop },
    // The first start compiles mexec, and the head does not wait for that.
    component: { name, start: async () => void agent.start(), stop, status: () => agent.status() },
    isOutdated: () => agent.isOutdated,
  };
}

/** Returns the component of the head that runs Slurm's controller, and its supervisor. */
export function slurmComponent(
  {
    slurm,
    catalog,
    directory,
    jobRules,
    tracker,
    accounts,
    fence,
    nodeChecks,
    rotationStore,
    useCases,
  }: Core,
  searchPath: string,
  log: Log,
): { component: Component; supervisor: SlurmSupervisor } {
  const supervisor = new SlurmSupervisor({
    cluster: slurm,
    catalog,
    hardwareInputs: () => [tracker.hardwareRevision(), nodeChecks.gpuRevision()],
    accounts: () => accounts?.current(),
    rulesOf: jobRules.of,
    isUp: (node) => tracker.stateOf(node).phase === "up",
    isActive: fence?.holds,
    mustPause: () => pausesSlurm(rotationStore.of("munge-key")),
    // These requests are in each node's events. In the history of actions, they would displace those of administrators.
    switchPower: async (range, action, signal) =>
      ownSystemRefusal({ directory, tracker }, range) ??
      (await useCases.power.change({ range, action }, "Slurm's power saving", signal)).nodes[0] ?? {
        changed: false,
      },
    searchPath,
    log,
  });
  const component: Component = {
    name: "slurm",
    start: async () => supervisor.start(),
    stop: () => supervisor.stop(),
    // A controller that a test cluster leaves alone is no failure of the head.
    isShown: () => slurm.refusal() === undefined,
    isUnchecked: ({ kind }) =>
      kind === "slurm-power" &&
      (slurm.setup?.powerOffIdleSeconds ?? 0) > 0 &&
      !supervisor.powerSaving.hasSwitched,
    status: () => slurmStatus(slurm, supervisor),
  };
  return { component, supervisor };
}
