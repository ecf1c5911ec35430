import { formatBytes } from "../../common/sizes.ts";
import { equal } from "../netboot/boot/boot-id.ts";
import type { Config } from "../state/config/config.ts";
import { headName } from "../state/config/head-name.ts";
import type { DhcpServer } from "../netboot/dhcp/server.ts";
import { forwarderProblems } from "../network-services/dns/forwarder-problems.ts";
import { ForwarderWatch } from "../network-services/dns/forwarder-watch.ts";
import { LiveHosts } from "../network-services/dns/hosts.ts";
import { DnsServer } from "../network-services/dns/server.ts";
import { SiteRecords } from "../network-services/dns/site-records.ts";
import { systemResolvers } from "../network-services/dns/system-resolvers.ts";
import { systemClock as clock } from "../base/lib/clock.ts";
import { messageOf } from "../base/lib/errors.ts";
import { formatSubnet, isIpv4, type Subnet, subnetContains } from "../base/lib/ipv4.ts";
import { type Ip, isLinkLocal, parseIpv6, prefixOf } from "../base/lib/ipv6.ts";
import type { Log } from "../base/lib/log.ts";
import { JournalReceiver } from "../network-services/logs/receiver.ts";
import type { Member } from "../state/model/member.ts";
import { namesText } from "../state/model/names-text.ts";
import { subnetsText } from "../state/model/network.ts";
import { NatGateway } from "../network-services/nat/gateway.ts";
import { readNat, removeNat } from "../network-services/nat/kernel.ts";
import { natTable } from "../network-services/nat/ruleset.ts";
import { timeComponent } from "../nodes/time/component.ts";
import { atStart, type Component } from "../state/host/components.ts";
import { boundToInterface } from "../state/host/interface-binding.ts";
import type { InterfaceMonitor } from "../state/host/interface-monitor.ts";
import { optionalComponent } from "../state/host/optional-component.ts";
import { findServerProgram, requireServerProgram } from "../state/host/server-programs.ts";
import type { Core } from "./core.ts";
import { dnsListeners, dnsPort, headAddresses, logListener } from "./listeners.ts";
import { reportOf } from "../state/problems/component-report.ts";
import { ForwarderRecordStore } from "../state/store/forwarder-records.ts";

// DNS, NAT, NTP and the log receiver as components of the head.

/** Returns the optional servers that listen on the interface. One that is switched off is undefined. */
export function networkServers(
  core: Core,
  dhcp: DhcpServer | undefined,
  link: InterfaceMonitor,
): Record<"logs" | "ntp" | "dns", Component | undefined> {
  const { config, database, directory, runningNodes, catalog, searchPath, log } = core;
  const { logs, ntp, dns } = config.networkServices;
  const bound = (component: Component): Component => boundToInterface(component, link, log);
  const time = { address: config.address, clients: servedSubnets(config).map(formatSubnet) };
  return {
    logs: logs ? bound(logsComponent(core, log)) : undefined,
    ntp: ntp ? bound(timeComponent("ntp", time, { catalog, searchPath }, log)) : undefined,
    dns: dns ? bound(dnsComponent({ config, database, directory, runningNodes }, dhcp, log)) : undefined,
  };
}

export function dnsComponent(
  {
    config,
    database,
    directory,
    runningNodes,
  }: Pick<Core, "config" | "database" | "directory" | "runningNodes">,
  dhcp: DhcpServer | undefined,
  log: Log,
  name = "dns",
): Component {
  const { interface: device, address, domain, ipv6, networks } = config;
  const head = { name: headName(config), addresses: headAddresses(config) };
  const { dnsForwarders, dnsRecords = {} } = config.networkServices;
  const hosts = new LiveHosts({
    head,
    directory,
    runningNodes: runningNodes.current,
    records: new SiteRecords(dnsRecords, domain),
    leases: () => dhcp?.names(),
    nowMs: () => clock.nowMs(),
  });
  const firstSerial = Math.floor(clock.nowMs() / 1000);
  // The management network has the same forwarders, which must be stored and reported only once.
  const isMain = name === "dns";
  const store = new ForwarderRecordStore(database);
  const watch = new ForwarderWatch({
    servers: (): readonly string[] => server.forwarder.servers(),
    areNamed: isMain && dnsForwarders !== undefined,
    store: isMain ? store : { all: async () => ({}), save: async () => {} },
    log,
  });
  const server = new DnsServer({
    listeners: dnsListeners(config),
    zones: {
      domains: [domain, ...networks.map((network) => network.domain).filter((other) => other !== domain)],
      // In proxy mode, the site's DNS knows the other hosts of these networks.
      subnets: [config.dhcp.mode === "proxy" ? [] : networks, config.management ?? []]
        .flat()
        .map(({ subnet }) => subnet),
      prefix: ipv6 === undefined ? undefined : prefixOf(ipv6.address),
      headName: head.name,
      hosts,
      serial: () => firstSerial + directory.revision(),
    },
    isServed: servedClients(config),
    forwarding: {
      servers: dnsForwarders === undefined ? systemResolvers(head.addresses) : () => dnsForwarders,
      health: watch.health,
    },
    log,
  });
  const status: Component["status"] = () => {
    const addresses = server.forwarder.servers();
    const servers = addresses.join(", ");
    const { problems, notes } = forwarderProblems(isMain ? watch.health.failing() : [], addresses.length);
    const taken = Object.keys(dnsRecords).filter((each) => hosts.recordOf(each) === undefined);
    if (taken.length > 0)
      problems.push({
        kind: "dns-records",
        subject: name,
        text: `ignoring the dnsRecords ${namesText(taken)}, because a node or the head has the same name`,
      });
    const tcpOwner = server.tcpOwner();
    if (tcpOwner !== undefined)
      problems.push({
        kind: "dns-port",
        subject: name,
        text: `DNS queries over TCP go to ${tcpOwner}, which listens on port ${dnsPort} of all interfaces, including ${device}`,
      });
    const summary = `${address}:${dnsPort} on ${device}, ${domain}; ${servers === "" ? "no forwarders" : `forwarding to ${servers}`}`;
    return { ...reportOf(summary, problems, notes), counters: server.counters() };
  };
  const start = async (): Promise<void> => {
    await server.start();
    watch.start(server.forwarder.ask);
  };
  const stop = async (): Promise<void> => {
    await server.stop();
    await watch.stop();
  };
  return optionalComponent({ name, start, stop, status, check: () => server.reclaimTcp() }, log);
}

function servedSubnets({ networks, boot }: Config): Subnet[] {
  return [...networks.map(({ subnet }) => subnet), ...boot.natAddresses];
}

function servedClients(config: Config): (client: Ip) => boolean {
  const subnets = servedSubnets(config);
  const prefix = config.ipv6 === undefined ? undefined : prefixOf(config.ipv6.address).base;
  return (client) => {
    if (isIpv4(client)) return subnets.some((subnet) => subnetContains(subnet, client));
    const address = parseIpv6(client.replace(/%.*/, ""));
    return address !== undefined && (isLinkLocal(address) || prefixOf(address).base === prefix);
  };
}

/**
 * The table and the forwarding settings stay when the head stops, so that a restart cuts no connection. With NAT switched off, the
 * component only removes them, and is not shown.
 */
export function natComponent(config: Config, searchPath: string, log: Log): Component {
  const { interface: device, networks } = config;
  if (!config.networkServices.nat) return atStart("nat", () => removeLeftoverNat(device, searchPath, log));
  let gateway: NatGateway | undefined;
  return optionalComponent(
    {
      name: "nat",
      start: async () => {
        const subnets = networks.map(({ subnet }) => subnet);
        gateway ??= new NatGateway(
          requireServerProgram("nat", searchPath),
          { device, subnets },
          config.management?.interface,
        );
        await gateway.update();
      },
      check: async () => gateway?.update(),
      status: () => {
        const uplinks = gateway?.uplinks().join(", ") ?? "";
        const route = uplinks === "" ? ", but the head has no other network" : ` through ${uplinks}`;
        return {
          detail: `${subnetsText(networks)}${route}; table ${natTable}`,
          counters: gateway?.counters ?? {},
        };
      },
    },
    log,
  );
}

/** Removes the NAT of a former active head once the other head serves. Until then, this head may become active again. */
export function standbyNat(config: Config, member: Member, searchPath: string, log: Log): Component {
  let isRemoved = false;
  const check = async (): Promise<void> => {
    const { name, active = name } = member.status();
    if (isRemoved || active === name) return;
    await removeLeftoverNat(config.interface, searchPath, log);
    isRemoved = true;
  };
  return optionalComponent({ name: "nat", check }, log);
}

async function removeLeftoverNat(device: string, searchPath: string, log: Log): Promise<void> {
  const nft = findServerProgram("nat", searchPath);
  // A head that cannot read the table cannot have created it.
  const table = nft === undefined ? undefined : await readNat(nft).catch(() => undefined);
  if (nft === undefined || table === undefined || (table.device ?? device) !== device) return;
  await removeNat(nft, table.enabled).catch((error: unknown) =>
    log.error({ error: messageOf(error) }, "cannot remove the NAT table of a previous run"),
  );
}

/** Receives the nodes' journals. */
function logsComponent(core: Core, log: Log): Component {
  const { config, directory, journals, credentials, access, acceptTls } = core;
  const { interface: device, address, ports } = config;
  const receiver = new JournalReceiver({
    listener: logListener(config),
    store: journals,
    acceptTls,
    authenticate: (nodeId, token, client) => {
      const node = directory.byId(nodeId);
      if (node === undefined || !equal(token, credentials.logToken(node))) return undefined;
      return access.isNode(node, { address: client }) ? node : undefined;
    },
    exists: ({ id, machineId }) => directory.byId(id)?.machineId === machineId,
    log,
  });
  const status: Component["status"] = () => {
    const { writeError, connectedNodes } = receiver;
    const text = `cannot write to ${journals.directory}: ${writeError}`;
    const senders = `${connectedNodes} node${connectedNodes === 1 ? "" : "s"} connected`;
    const space = `up to ${formatBytes(journals.bytesPerNode)} each`;
    const summary = `${address}:${ports.logs} on ${device}; ${senders}, ${space}`;
    return {
      ...reportOf(summary, writeError === undefined ? [] : [{ kind: "node-logs", subject: "", text }]),
      counters: receiver.counters(),
    };
  };
  const start = async (): Promise<void> => {
    await journals.prune();
    await receiver.start();
  };
  return optionalComponent(
    {
      name: "logs",
      start,
      check: () => journals.prune(),
      stop: () => receiver.stop(),
      status,
      isUnchecked: ({ kind }) => kind === "node-logs" && !receiver.hasWritten,
    },
    log,
  );
}
