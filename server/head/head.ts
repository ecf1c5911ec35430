import { basename, dirname } from "node:path";
import { storedErrors } from "../api/flag-adapter.ts";
import { createApiListener } from "../api/listener.ts";
import { createNetworkApp } from "../api/network-app.ts";
import { createApi } from "../api/server.ts";
import { openConfined, openLoader } from "../boot/confined-file.ts";
import { makeGrubImages } from "../boot/grub-image.ts";
import { builtLoaders, loaderDirectories } from "../boot/loader-directories.ts";
import { tftpContact } from "../boot/tftp-contact.ts";
import { createTftpFiles } from "../boot/tftp-files.ts";
import type { Config } from "../config/config.ts";
import { checkMachine } from "../config/machine.ts";
import { type Core, openCore } from "./core.ts";
import { createProxyServer } from "../dhcp/proxy-server.ts";
import { createDhcpServer, type DhcpServer } from "../dhcp/server.ts";
import { createDhcp6Server, type Dhcp6ServerOptions } from "../dhcp6/server.ts";
import { UpdateChannel } from "../http/agent/update-channel.ts";
import { noteHttpContacts } from "../http/contacts.ts";
import { defaultNodeFacingLimits, nodeFacing } from "../http/node-app.ts";
import { createDeviceHttpServer, createSocketHttpServer } from "../http/server.ts";
import { systemClock as clock } from "../lib/clock.ts";
import { messageOf, toErrorDetail } from "../lib/errors.ts";
import { type Ip, prefixOf } from "../lib/ipv6.ts";
import type { Log } from "../lib/log.ts";
import type { Rope } from "../lib/rope.ts";
import { nodeOfIdentity } from "../model/boot-identity.ts";
import type { HeadFault } from "../model/head-fault.ts";
import type { ClusterNode } from "../model/node.ts";
import { bootsLocally } from "../model/settings/local-boot.ts";
import type { DeviceAddress } from "../net/device-socket.ts";
import { createNfsServer, type NfsServer } from "../nfs/server.ts";
import { overlayArchive } from "../nodeconfig/overlay.ts";
import { agentProgram, agentSocket } from "../head-agent/head-agent.ts";
import { buildByCommand, createImageSchedules } from "../schedules/image-builds.ts";
import { logsComponent } from "./logs.ts";
import { dnsComponent, natComponent, ntpComponent } from "./network-servers.ts";
import { headName } from "../overlay/node-files.ts";
import { slurmComponent } from "./slurm.ts";
import { backupComponent, databaseComponent } from "../schedules/database.ts";
import {
  flatCounters,
  type Lifecycle,
  type Component,
  Components,
  sumCounters,
} from "../system/components.ts";
import { InterfaceMonitor } from "../system/interface-monitor.ts";
import {
  boundToInterface,
  interfaceFaults,
  reachedByInterface,
  watchingRivals,
} from "../system/interface-binding.ts";
import { supervisedComponent } from "../system/supervised-component.ts";
import { fileInMemory } from "../tftp/served-file.ts";
import { createTftpServer } from "../tftp/server.ts";
import { shareOpens } from "../tftp/shared-open.ts";
import type { Fetch } from "../tftp/transfers.ts";
import { createDashboard } from "../web/dashboard.ts";

/** Maximum number of invalid inventory values that are logged at the start. */
const maxLoggedErrors = 20;

export type HeadOptions = {
  log: Log;
  searchPath: string;
  /** How long the start waits for the interface and its addresses. */
  interfaceTimeoutMs: number;
  /** Ends that wait. */
  signal: AbortSignal;
  /** An inherited listening socket for the REST API and the dashboard. */
  apiDescriptor?: number | undefined;
};

/** Builds the head: the core and its network servers. */
export async function createHead(
  config: Config,
  { log, searchPath, interfaceTimeoutMs, signal, apiDescriptor }: HeadOptions,
): Promise<Lifecycle> {
  const link = new InterfaceMonitor(config, log);
  if (interfaceTimeoutMs === 0) checkMachine(config, link.network);
  const core = await openCore(config, { log, purpose: "serve", searchPath });
  const nfs = createNfsServer({
    config,
    nodes: core.nfsNodes,
    log,
    reachable: () => link.usable(),
    searchPath,
  });
  const dhcp = config.dhcp.mode === "proxy" ? undefined : createAddressServer(core, log);
  const networkApp = createNetworkApp(core.useCases, log, { pages: createDashboard(core.useCases, log) });
  const listener = createApiListener(config.api, networkApp, log, apiDescriptor);
  const slurm = slurmComponent(core, searchPath, log);
  // In start order. The API is first, so that `status` works during the start. The tracker starts with HTTP, which
  // receives the heartbeats. DHCP is the last server, so that a client with an address finds the others running.
  const parts = new Components(
    [
      { name: "api", ...createSocketHttpServer(config.socket, createApi(core.useCases, log)) },
      databaseComponent(core, log),
      backupComponent(core, log),
      imageBuildComponent(core, log),
      ...accountComponents(core),
      consolesComponent(core),
      {
        name: "interface",
        start: async () => {
          link.start();
          await link.configured(interfaceTimeoutMs, signal);
        },
        stop: async () => link.stop(),
      },
      { name: "metrics", start: () => core.useCases.metrics.start(), stop: async () => {} },
      ...(config.api.enabled
        ? [{ name: "rack", start: core.useCases.rack.start, stop: core.useCases.rack.stop } as const]
        : []),
      { name: "listener", start: listener.start, stop: listener.stop },
      reachedByInterface(nfsComponent(config, nfs), link),
      frontendComponent(core),
      slurm.component,
      { name: "loaders", start: () => makeGrubImages(builtLoaders(config), log), stop: async () => {} },
      { name: "tracker", start: async () => core.tracker.start(), stop: () => core.tracker.stop() },
      natComponent(config, searchPath, log),
      ...[
        ...serverComponents(core, dhcp, searchPath, log),
        httpComponent(core, log),
        tftpComponent(core, log),
        dhcp6Component(core, () => link.network.macs[config.interface], log),
        proxyDhcpComponent(core, log),
        ...(dhcp === undefined ? [] : [dhcpComponent(config, dhcp, log)]),
      ].map((component) => boundToInterface(component, link, log)),
      ...(config.cluster.agent ? [reachedByInterface(agentComponent(core, searchPath, log), link)] : []),
    ],
    log,
  );
  core.setRunning({
    startedAtMs: clock.nowMs(),
    leases: () => dhcp?.leases() ?? [],
    listener: listener.status,
    hasStarted: () => parts.hasStarted,
    faults: () => [...interfaceFaults(link), ...nfsFaults(nfs), ...socketFaults(parts, link)],
    slurm: slurm.supervisor,
    parts: () => parts.statuses(),
  });
  return {
    start: async () => {
      await parts.start(core);
      void logInvalidInventory(core, log);
    },
    stop: async () => {
      await parts.stop();
      await core.close();
    },
  };
}

/** Returns the optional services that are switched on and listen on the interface. */
function serverComponents(
  core: Core,
  dhcp: DhcpServer | undefined,
  searchPath: string,
  log: Log,
): Component[] {
  const { config, directory, inventoryRevision: revision } = core;
  const { dns, ntp, logs } = config.networkServices;
  const hosts = { directory, revision, leases: () => dhcp?.names(), nowMs: () => clock.nowMs() };
  return [
    ...(logs ? [logsComponent(core, log)] : []),
    ...(ntp ? [ntpComponent(config, searchPath, log)] : []),
    ...(dns ? [dnsComponent(config, hosts, log)] : []),
  ];
}

function imageBuildComponent({ config, catalog, useCases }: Core, log: Log): Component {
  const builds = Object.entries(config.images).map(([name, { schedule }]) => `${name} (${schedule})`);
  return {
    name: "image-builds",
    ...createImageSchedules({
      config,
      log,
      catalog,
      actions: useCases.actions,
      build: buildByCommand(config),
    }),
    status: () => ({ detail: builds.length === 0 ? "none scheduled" : builds.join(", ") }),
  };
}

function accountComponents({ accounts }: Core): Component[] {
  if (accounts === undefined) return [];
  return [
    {
      name: "accounts",
      start: () => accounts.start(),
      stop: () => accounts.stop(),
      status: () => accounts.status(),
    },
  ];
}

function consolesComponent({ useCases: { consoles } }: Core): Component {
  return {
    name: "consoles",
    start: () => consoles.start(),
    stop: () => consoles.stop(),
    status: () => consoles.status(),
  };
}

function frontendComponent({ frontend, directory }: Core): Component {
  return {
    name: "frontend",
    start: async () => frontend.start(),
    stop: () => frontend.stop(),
    status: () => frontend.status(),
    isShown: () => directory.services().length > 0,
  };
}

function nfsComponent(config: Config, nfs: NfsServer): Component {
  return {
    name: "nfs",
    ...nfs,
    status: () => {
      const { state, restarts, backend, message, unconfined } = nfs.status();
      const server = `${backend ?? "no server"} at ${endpoint(config, config.ports.nfs)}`;
      const restarted = restarts === 0 ? "" : `, restarted ${restarts} time${restarts === 1 ? "" : "s"}`;
      const detail = `${server}${restarted}${message === undefined ? "" : `: ${message}`}`;
      return { state, detail, counters: { restarts, ...(unconfined ? { unconfined: 1 } : {}) } };
    },
  };
}

function nfsFaults(nfs: NfsServer): HeadFault[] {
  const { state, message } = nfs.status();
  if (state === "running") return [];
  return [
    {
      stops: "root",
      message: `NFS is unavailable (state: ${state})${message === undefined ? "" : `: ${message}`}`,
      fix: "provision status",
    },
  ];
}

/** Returns the boot services that have failed although the interface is in order. */
function socketFaults(parts: Components, link: InterfaceMonitor): HeadFault[] {
  if (link.problem !== undefined && link.problem.kind !== "warning") return [];
  return parts
    .statuses()
    .filter(({ name, state }) => state === "failed" && ["dhcp", "proxy-dhcp", "tftp", "http"].includes(name))
    .map(({ name, detail }) => ({
      stops: "offered",
      message: `the head's ${name} service has failed: ${detail}`,
      fix: "provision doctor",
    }));
}

function httpComponent(core: Core, log: Log): Component {
  const { config, tracker } = core;
  const {
    interface: device,
    address,
    ipv6,
    ports: { http: port },
  } = config;
  const app = nodeFacing(
    {
      ...core,
      nodeReports: core.useCases.nodeReports,
      clock,
      log,
      record: tracker.record,
      loaderPlaces: (file) => loaderDirectories(config, core.catalog, file),
      overlay: overlayArchiver(core),
    },
    { ...defaultNodeFacingLimits, cacheBytes: config.boot.cacheMebibytes * 1024 * 1024 },
  );
  const listeners: DeviceAddress[] = ["lo", device].map((each) => ({ device: each, address, port }));
  if (ipv6 !== undefined) listeners.push({ device, address: ipv6.address, port });
  const updates = new UpdateChannel(core);
  const http = createDeviceHttpServer(listeners, app.listener, (server) => {
    app.watch(server);
    updates.watch(server);
    noteHttpContacts(server, tracker.contacts.note, clock);
  });
  return {
    name: "http",
    start: http.start,
    stop: () => {
      updates.close();
      return http.stop();
    },
    status: () => ({
      detail: endpoint(config, port),
      counters: { ...app.counters(), ...updates.counters() },
    }),
  };
}

/** One TFTP server for each address family. */
function tftpComponent(core: Core, log: Log): Component {
  const { config, bootScripts, directory, tracker, credentials, catalog } = core;
  const directories = (path: string): string[] =>
    [...loaderDirectories(config, catalog, path), config.raspberryPiDirectory ?? []].flat();
  const files = createTftpFiles({
    bootScripts,
    directory,
    clock,
    record: tracker.record,
    credentials,
    access: core.access,
    addresses: core.addresses,
    catalog,
    firmwareOf: (machine) => {
      const node = nodeOfIdentity(machine, directory);
      return node === undefined
        ? tracker.machineAt(machine.mac)?.firmware
        : tracker.firmwareOf(node, machine.mac);
    },
    openLoader: shareOpens((path) => openLoader(directories(path), path), clock),
    openImageFile: shareOpens((path) => openConfined(dirname(path), basename(path)), clock),
    fromBytes: fileInMemory,
    overlay: overlayArchiver(core),
  });
  const addresses = [config.address, config.ipv6?.address ?? []].flat();
  const note = (fetch: Fetch): void => tracker.contacts.note(tftpContact(fetch, clock.nowMs()));
  const servers = addresses.map((address) =>
    createTftpServer({
      device: config.interface,
      address,
      port: config.ports.tftp,
      singlePort: config.tftp.singlePort,
      open: files.open,
      onRejected: note,
      onFetched: (fetch) => {
        const { path, peer, bytes, durationMs, outcome } = fetch;
        note(fetch);
        if (outcome === "done") files.fetched(path, peer, bytes, durationMs);
      },
      log,
      clock: { nowMs: () => performance.now() },
    }),
  );
  return {
    name: "tftp",
    reads: ["mtu"],
    start: async () => {
      for (const server of servers) await server.start();
    },
    stop: async () => void (await Promise.all(servers.map((server) => server.stop()))),
    status: () => ({
      detail: addresses.map((address) => endpoint(config, config.ports.tftp, address)).join(", "),
      counters: sumCounters(servers.map((server) => flatCounters(server.counters()))),
    }),
  };
}

function dhcp6Component(core: Core, mac: Dhcp6ServerOptions["mac"], log: Log): Component {
  const { config, directory, tracker } = core;
  const { interface: device, ipv6 } = config;
  const server = createDhcp6Server({
    device,
    mac,
    site: ipv6Site(core),
    directory,
    record: tracker.record,
    note: tracker.contacts.note,
    log,
    clock,
  });
  const detail =
    ipv6 === undefined
      ? `IPv6 is not configured; answering router solicitations on ${device} with "no router"`
      : endpoint(config, 547, ipv6.address);
  return {
    name: "dhcp6",
    reads: ["mac"],
    ...server,
    status: () => ({ detail, counters: server.counters() }),
  };
}

function ipv6Site({ config, loaderFor, urls6: urls }: Core): Dhcp6ServerOptions["site"] {
  const { ipv6, networks, domain, unknownMachines } = config;
  if (ipv6 === undefined || urls === undefined) return undefined;
  const { address, dns } = ipv6;
  // As long as the addresses of the interface's own IPv4 network.
  const [{ leaseSeconds }] = networks;
  return { prefix: prefixOf(address), leaseSeconds, domain, dns, unknownMachines, loaderFor, urls };
}

function proxyDhcpComponent({ config, loaderFor, urls, directory, tracker }: Core, log: Log): Component {
  const {
    ports,
    dhcp: { mode },
  } = config;
  const server = createProxyServer({
    config: { ...config, loaderFor, bootsLocally: (node) => bootsLocally(node, directory), mode },
    urls,
    directory,
    record: tracker.record,
    note: tracker.contacts.note,
    log,
    clock,
  });
  const detail =
    endpoint(config, ports.bootServer) +
    (mode === "proxy" ? `, and port ${ports.dhcp} (boot information only, no addresses)` : "");
  const component: Component = {
    name: "proxy-dhcp",
    ...server,
    status: () => ({ detail, counters: server.counters() }),
  };
  return mode === "proxy"
    ? watchingRivals(component, { device: config.interface, port: ports.dhcp }, log)
    : component;
}

/** Creates the DHCP server that assigns addresses. There is none in proxy mode. */
function createAddressServer(
  { config, loaderFor, urls, directory, tracker, leaseLog }: Core,
  log: Log,
): DhcpServer {
  return createDhcpServer({
    config: { ...config, loaderFor, bootsLocally: (node) => bootsLocally(node, directory) },
    store: leaseLog,
    urls,
    directory,
    record: tracker.record,
    note: tracker.contacts.note,
    log,
    clock,
  });
}

function dhcpComponent(config: Config, server: DhcpServer, log: Log): Component {
  const component: Component = {
    name: "dhcp",
    reads: ["mac"],
    ...server,
    status: () => ({ detail: endpoint(config, config.ports.dhcp), counters: server.counters() }),
  };
  return watchingRivals(component, { device: config.interface, port: config.ports.dhcp }, log);
}

function agentComponent(
  { config, registry, programs, frontend }: Core,
  searchPath: string,
  log: Log,
): Component {
  const program = agentProgram({
    config,
    registry,
    programs,
    loadLink: frontend.loadLink,
    name: headName(),
    searchPath,
    clock,
    log,
  });
  const component = supervisedComponent("agent", program, agentSocket(config), log);
  // The first start compiles mexec, and the head does not wait for that.
  return { ...component, start: async () => void component.start() };
}

function overlayArchiver({ overlay }: Core): (node: ClusterNode, token: string) => Promise<Rope> {
  return async (node, token) => overlayArchive(await overlay(node, token));
}

/** Formats where a server listens: `10.0.0.1:69 on eth1`. */
function endpoint(config: Config, port: number, address: Ip = config.address): string {
  return `${address.includes(":") ? `[${address}]` : address}:${port} on ${config.interface}`;
}

/** Logs inventory values that the current configuration has made invalid. The head serves regardless. */
async function logInvalidInventory({ useCases }: Core, log: Log): Promise<void> {
  try {
    const faults = storedErrors(await useCases.cluster.check());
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
