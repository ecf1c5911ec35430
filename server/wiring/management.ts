import type { ApiListener } from "../admin/api/listener.ts";
import { systemClock as clock } from "../base/lib/clock.ts";
import { messageOf } from "../base/lib/errors.ts";
import { formatSubnet } from "../base/lib/ipv4.ts";
import type { Log } from "../base/lib/log.ts";
import type { LeaseStore } from "../netboot/dhcp/lease-writer.ts";
import { createDhcpServer, type DhcpServer } from "../netboot/dhcp/server.ts";
import { byMacOnly, managementDhcpConfig, splitLeaseStore } from "../network-services/management/dhcp.ts";
import {
  firewallOwner,
  ManagementFirewall,
  managementTable,
  removeFirewall,
  renderFirewall,
} from "../network-services/management/firewall.ts";
import { timeComponent } from "../nodes/time/component.ts";
import type { Config, ManagementNetwork } from "../state/config/config.ts";
import { atStart, type Component } from "../state/host/components.ts";
import { boundToInterface } from "../state/host/interface-binding.ts";
import { InterfaceMonitor } from "../state/host/interface-monitor.ts";
import { optionalComponent } from "../state/host/optional-component.ts";
import { findServerProgram, requireServerProgram } from "../state/host/server-programs.ts";
import { dhcpComponent } from "./boot-servers.ts";
import type { Core } from "./core.ts";
import { dnsComponent } from "./network-servers.ts";

type Management = {
  /** The part of the lease store for the nodes' DHCP server. */
  nodeStore: LeaseStore;
  /** This starts before NAT enables forwarding. */
  firewall: Component | undefined;
  /** These start after the nodes' servers. None of them stops the head if it fails. */
  servers: Component[];
  dhcp: DhcpServer | undefined;
};

/** Creates the components of the management network. They follow their own interface, independently of that of the nodes. */
export function createManagement(
  core: Core,
  store: LeaseStore,
  apiPort: ApiListener["port"],
  log: Log,
): Management {
  const { config, database, directory, runningNodes, tracker, unknownBmcs, catalog, searchPath } = core;
  const { management } = config;
  if (management === undefined)
    return {
      nodeStore: store,
      firewall: undefined,
      servers: [leftoverFirewall(config, searchPath, log)],
      dhcp: undefined,
    };
  const stores = splitLeaseStore(store, management.subnet);
  const dhcpConfig = managementDhcpConfig(config, management);
  const dhcp = createDhcpServer({
    config: dhcpConfig,
    store: stores.management,
    isActive: core.fence?.holds,
    urls: core.urls,
    directory: byMacOnly(directory),
    // A node's NIC on this network is a cabling error that `why` should report. Other clients cannot boot here, so they are not tracked.
    record: (event) => event.nodeId !== undefined && tracker.record(event),
    note: (contact) => unknownBmcs.note("management", contact),
    log,
    clock,
  });
  const { ipv6: _, ...withoutIpv6 } = config;
  const { interface: device, address, networks } = dhcpConfig;
  const own: Config = { ...withoutIpv6, interface: device, address, subnet: management.subnet, networks };
  const link = new InterfaceMonitor(own, log);
  const time = { address, clients: [formatSubnet(management.subnet)], suffix: "-management" };
  const servers = [optionalComponent({ ...dhcpComponent(own, dhcp, log), name: "management-dhcp" }, log)];
  if (config.networkServices.dns)
    servers.push(
      dnsComponent({ config: own, database, directory, runningNodes }, dhcp, log, "management-dns"),
    );
  if (config.networkServices.ntp)
    servers.push(timeComponent("management-ntp", time, { catalog, searchPath }, log));
  return {
    nodeStore: stores.nodes,
    firewall: firewallComponent(core, management, apiPort, log),
    servers: [
      { name: "management-interface", start: async () => link.start(), stop: async () => link.stop() },
      ...servers.map((component) => boundToInterface(component, link, log)),
    ],
    dhcp,
  };
}

function firewallComponent(
  { config, searchPath }: Core,
  management: ManagementNetwork,
  apiPort: ApiListener["port"],
  log: Log,
): Component {
  let firewall: ManagementFirewall | undefined;
  const update = async (): Promise<void> => {
    firewall ??= new ManagementFirewall(requireServerProgram("nat", searchPath));
    await firewall.update(renderFirewall(config, management, apiPort()));
  };
  const detail = `separates ${management.interface} from ${config.interface}; table ${managementTable}`;
  const status = () => ({ detail, counters: firewall?.counters ?? {} });
  return optionalComponent({ name: "management-firewall", start: update, check: update, status }, log);
}

/** Keeps the table loaded on a standby, which has both networks too. `current` returns the configuration that the active head serves. */
export function standbyFirewall(current: () => Config, searchPath: string, log: Log): Component {
  let firewall: ManagementFirewall | undefined;
  const update = async (): Promise<void> => {
    const config = current();
    if (config.management === undefined) return;
    firewall ??= new ManagementFirewall(requireServerProgram("nat", searchPath));
    await firewall.update(renderFirewall(config, config.management, undefined));
  };
  return optionalComponent({ name: "management-firewall", start: update, check: update }, log);
}

/** Removes the table that an earlier configuration of this head has left. */
function leftoverFirewall({ interface: device }: Config, searchPath: string, log: Log): Component {
  const remove = async (): Promise<void> => {
    const nft = findServerProgram("nat", searchPath);
    if (nft !== undefined && (await firewallOwner(nft)) === device) await removeFirewall(nft);
  };
  return atStart("management-firewall", () =>
    remove().catch((error: unknown) =>
      log.error({ error: messageOf(error) }, `cannot remove the table ${managementTable}`),
    ),
  );
}
