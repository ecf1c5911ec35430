import { createApiListener } from "../admin/api/listener.ts";
import { listenerComponent } from "../admin/api/listener-component.ts";
import { createNetworkApp } from "../admin/api/network-app.ts";
import { createApi } from "../admin/api/server.ts";
import { unversionedRoutes } from "../admin/api/unversioned/routes.ts";
import { makeGrubImages } from "../netboot/boot/grub-image.ts";
import { builtLoaders } from "../netboot/boot/loader-directories.ts";
import type { Config } from "../state/config/config.ts";
import { checkMachine } from "../state/config/machine.ts";
import type { ActiveHead } from "../standby/member.ts";
import type { Pair } from "../standby/pair.ts";
import { createSocketHttpServer } from "../netboot/http/server.ts";
import { type ClockStep, systemClock as clock, watchClock } from "../base/lib/clock.ts";
import { messageOf, toErrorDetail } from "../base/lib/errors.ts";
import type { Log } from "../base/lib/log.ts";
import type { WorkMonitor } from "../base/lib/work-monitor.ts";
import { summarizeErrors } from "../state/model/inventory-errors.ts";
import type { RunningHead } from "../admin/use-cases/deps.ts";
import { neededRootFiles } from "../nodes/image/uses.ts";
import type { HeadFault } from "../state/model/explanation.ts";
import type { Restart } from "../state/model/member.ts";
import { createNfsServer } from "../netboot/nfs/server.ts";
import { backupComponent, databaseComponent } from "../admin/schedules/database.ts";
import { buildByCommand, createImageSchedules } from "../admin/schedules/image-builds.ts";
import { sharedSpaceComponent } from "../admin/schedules/shared-space.ts";
import { storedFlag } from "../state/store/stored-flag.ts";
import { bmcSetupComponent } from "../nodes/bmc/component.ts";
import { bootOnceComponent } from "../nodes/boot-once/component.ts";
import { discoveryComponent } from "../nodes/discovery/component.ts";
import { rebootComponent } from "../nodes/rollouts/component.ts";
import { rotationComponent } from "../nodes/rotations/component.ts";
import { type Lifecycle, type Component, Components, overlapping } from "../state/host/components.ts";
import { boundToInterface, interfaceFaults, reachedByInterface } from "../state/host/interface-binding.ts";
import { probeNetwork } from "../state/host/network-evidence.ts";
import { InterfaceMonitor } from "../state/host/interface-monitor.ts";
import { secondNicsComponent } from "../state/host/second-nics.ts";
import { createDashboard } from "../admin/dashboard/dashboard.ts";
import {
  createAddressServer,
  dhcp6Component,
  dhcpComponent,
  httpComponent,
  proxyDhcpComponent,
  tftpComponent,
} from "./boot-servers.ts";
import { RateLimiters } from "../admin/api/rate-limiters.ts";
import { clockStepListeners } from "./clock-steps.ts";
import { type Core, openCore } from "./core.ts";
import { createManagement } from "./management.ts";
import { natComponent, serverComponents } from "./network-servers.ts";
import { agentComponents, nfsComponent, nfsFaults, nfsNodes, slurmComponent } from "./programs.ts";
import { deadHoldersComponent, recoveryComponent } from "./recovery.ts";
import { prohibitRealNodes } from "../testbed/isolation/routes.ts";
import { FailedBuildStore } from "../state/store/failed-builds.ts";

/** Maximum number of invalid inventory values that are logged at the start. */
const maxLoggedErrors = 20;

/**
 * After a takeover, an agent that reads its NFS root is blocked until the node's kernel has reconnected. A connection that the new head
 * does not know waits for TCP's next retransmission, which can take longer than a node may normally be silent.
 */
const reconnectMs = 15_000;

export type HeadOptions = {
  log: Log;
  workMonitor: WorkMonitor;
  searchPath: string;
  /** How long the start waits for the interface and its addresses. */
  interfaceTimeoutMs: number;
  /** Ends that wait. */
  signal: AbortSignal;
  /** An inherited listening socket for the REST API and the dashboard. */
  apiDescriptor?: number | undefined;
  restart?: Restart;
  /** These two are set for the active head of a pair. */
  active?: ActiveHead;
  pair?: Pair;
  /** Receives the core when the head starts, and undefined when it stops. */
  onServing?: (core: Core | undefined) => void;
};

/** Builds the head: the core and its network servers. */
export async function createHead(config: Config, options: HeadOptions): Promise<Lifecycle> {
  const { log, searchPath, interfaceTimeoutMs, signal, apiDescriptor, restart, active, pair, onServing } =
    options;
  const link = new InterfaceMonitor(config, log);
  if (interfaceTimeoutMs === 0) checkMachine(config, link.network);
  const clockWatch = watchClock();
  const core = await openCore(config, {
    log,
    workMonitor: options.workMonitor,
    purpose: "serve",
    searchPath,
    restart,
    active,
    pair,
  }).catch((error: unknown) => {
    clockWatch.stop();
    throw error;
  });
  const { accounts, database, directory, frontend, leaseLog, tracker, useCases } = core;
  const nfs = createNfsServer({
    config,
    nodes: nfsNodes(core),
    roots: { mounts: core.portableRoots, wanted: () => neededRootFiles(core) },
    accounts,
    log,
    reachable: () => link.usable(),
    searchPath,
  });
  const rateLimiters = new RateLimiters();
  const networkApp = createNetworkApp(useCases, log, {
    pages: createDashboard(useCases, log, { limiters: rateLimiters }),
    limiters: rateLimiters,
    adapter: unversionedRoutes,
  });
  // The other head's address or port may be unavailable on this machine, which must not prevent a takeover.
  const listener = createApiListener(config.api, networkApp, log, {
    descriptor: apiDescriptor,
    mayFail: active !== undefined,
    renewals: storedFlag(database, "api-certificate-renewed-often"),
  });
  const management = createManagement(core, active?.publisher ?? leaseLog, listener.port, log);
  const dhcp =
    config.dhcp.mode === "proxy"
      ? undefined
      : createAddressServer(core, management.nodeStore, log, (mac) => link.hasMac(mac));
  const dhcp6 = dhcp6Component(core, () => link.network.macs[config.interface], log);
  const proxyDhcp = proxyDhcpComponent(core, log);
  const slurm = slurmComponent(core, searchPath, log);
  const agent = agentComponents(core, searchPath, log);
  const recovery = recoveryComponent(core, log);
  const nfsServer = reachedByInterface(nfsComponent(config, nfs), link);
  // A takeover does not make DHCP and the agents wait for other programs.
  const split = (component: Component): [Component, ...Component[]] =>
    active === undefined ? [component] : overlapping(component);
  const [startNfs, ...awaitNfs] = split(nfsServer);
  const servers = serverComponents(core, dhcp, searchPath, log)
    .map((component) => boundToInterface(component, link, log))
    .map((component) => (component.name === "ntp" ? split(component) : ([component] as const)));
  // In start order. The API is early, so that `status` works during the start. DHCP is the last server, so that a client with an
  // address finds the others running. The tracker stops after the servers, and counts silence only once agents can reach them.
  const components = new Components(
    [
      { name: "isolation", start: () => prohibitRealNodes(config, directory), stop: async () => {} },
      { name: "api", ...createSocketHttpServer(config.socket, createApi(useCases, log, unversionedRoutes)) },
      agent.hold,
      databaseComponent({ database, leaseLog, backups: useCases.backups }, log),
      { name: "mirror", start: async () => onServing?.(core), stop: async () => onServing?.(undefined) },
      ...(pair === undefined ? [] : [pair.component(useCases.heads.site())]),
      backupComponent(useCases, log),
      createImageSchedules({
        ...core,
        actions: useCases.actions,
        build: buildByCommand(config),
        store: new FailedBuildStore(database),
      }),
      ...(accounts === undefined ? [] : [componentOf("accounts", accounts)]),
      componentOf("consoles", useCases.consoles),
      {
        name: "interface",
        start: async () => {
          link.start();
          await link.configured(interfaceTimeoutMs, signal);
        },
        stop: async () => link.stop(),
      },
      { name: "metrics", start: () => useCases.metrics.start(), stop: async () => {} },
      { name: "problems", start: useCases.problems.start, stop: useCases.problems.stop },
      { name: "rack", start: useCases.rack.start, stop: useCases.rack.stop },
      listenerComponent(listener, useCases, log),
      startNfs,
      sharedSpaceComponent(config, log),
      { ...componentOf("frontend", frontend), isShown: () => directory.services().length > 0 },
      slurm.component,
      { name: "loaders", start: () => makeGrubImages(builtLoaders(config), log), stop: async () => {} },
      { name: "tracker", start: async () => {}, stop: () => tracker.stop() },
      { ...componentOf("health", core.healthDrains), isShown: () => core.healthDrains.hasAlarms },
      rebootComponent(core, log),
      bootOnceComponent(useCases.bootOnce, log),
      ...management.firewall,
      natComponent(config, searchPath, log),
      secondNicsComponent(config, link, log),
      ...servers.map(([start]) => start),
      ...[
        httpComponent(core, dhcp, log),
        tftpComponent(core, dhcp, log),
        dhcp6,
        proxyDhcp,
        ...(dhcp === undefined ? [] : [dhcpComponent(config, dhcp, log)]),
      ].map((component) => boundToInterface(component, link, log)),
      ...(core.caches.isInUse ? [componentOf("caches", core.caches)] : []),
      ...agent.components.map((component) => reachedByInterface(component, link)),
      rotationComponent(useCases, log),
      discoveryComponent(core, useCases.discovery, log),
      ...awaitNfs,
      { name: "clients", start: async () => active?.onListening(), stop: async () => {} },
      { name: "silence", start: async () => tracker.start(active && reconnectMs), stop: async () => {} },
      ...management.servers,
      recovery.component,
      deadHoldersComponent(core, log),
      bmcSetupComponent(core.bmcSetups, log),
      ...servers.flatMap(([, ...finish]) => finish),
      useCases.notifications.component(),
    ],
    log,
  );
  const running: RunningHead = {
    startedAtMs: clock.nowMs(),
    leases: () => (dhcp?.leases() ?? []).concat(management.dhcp?.leases() ?? []),
    leaseHolder: (ip) => dhcp?.leaseHolder(ip),
    listener: listener.status,
    hasStarted: () => components.hasStarted,
    faults: () => [...interfaceFaults(link), ...nfsFaults(nfs), ...socketFaults(components, link)],
    network: {
      mtu: () => link.mtu,
      probe: (question) => probeNetwork(core.config, Object.keys(link.network.flags), question),
    },
    slurm: slurm.supervisor,
    hasOutdatedAgent: agent.isOutdated,
    powerCycles: recovery.powerCycles,
    components: () => components.statuses(),
    problems: () => components.problems(),
    isUnchecked: (problem) => components.isUnchecked(problem),
  };
  core.setRunning(running);
  const onClockStep = ({ byMs, move }: ClockStep): void => {
    running.startedAtMs = move(running.startedAtMs);
    log.warn(
      { seconds: Math.round(byMs / 1000) },
      `the system clock was set ${byMs < 0 ? "back" : "forward"}`,
    );
  };
  const listeners = { rateLimiters, managementDhcp: management.dhcp, dhcp, dhcp6, proxyDhcp };
  clockWatch.notify([...clockStepListeners(core, listeners), { onClockStep }]);
  return {
    start: async () => {
      await components.start(core.close);
      void logInvalidInventory(useCases, log);
    },
    stop: async () => {
      clockWatch.stop();
      await components.stop();
      await core.close();
    },
  };
}

/** Returns an object with its own lifecycle and status as a component. */
function componentOf(
  name: string,
  object: {
    start: () => Promise<void> | void;
    stop: () => Promise<void>;
    status: NonNullable<Component["status"]>;
  },
): Component {
  return {
    name,
    start: async () => object.start(),
    stop: () => object.stop(),
    status: () => object.status(),
  };
}

/** Returns the boot servers that have failed although the interface is in order. */
function socketFaults(components: Components, link: InterfaceMonitor): HeadFault[] {
  if (link.problem !== undefined && link.problem.kind !== "warning") return [];
  return components
    .statuses()
    .filter(({ name, state }) => state === "failed" && ["dhcp", "proxy-dhcp", "tftp", "http"].includes(name))
    .map(({ name, detail }) => ({
      stops: "offered",
      message: `the head's ${name} service has failed: ${detail}`,
      hint: "provision doctor",
    }));
}

/** Logs inventory values that the current configuration has made invalid. The head serves regardless. */
async function logInvalidInventory(useCases: Core["useCases"], log: Log): Promise<void> {
  try {
    const faults = summarizeErrors(await useCases.cluster.check());
    for (const { place, message } of faults.slice(0, maxLoggedErrors).map(toErrorDetail)) {
      log.warn({ place, message }, "an inventory value is invalid under the current configuration");
    }
    if (faults.length > maxLoggedErrors)
      log.warn(
        { faults: faults.length },
        "more inventory values are invalid; run provision doctor to list them",
      );
  } catch (error) {
    log.error({ error: messageOf(error) }, "cannot validate the inventory");
  }
}
