// The places where the head's servers listen. The standby binds them in its rehearsal, and a test compares them with a running head.
import { apiPlaces } from "../admin/api/port.ts";
import type { Config } from "../state/config/config.ts";
import type { Ipv4 } from "../base/lib/ipv4.ts";
import type { Ip, Ipv6 } from "../base/lib/ipv6.ts";
import { type DeviceAddress, everyDevice } from "../base/net/device-socket.ts";
import { ntpPort } from "../network-services/ntp/probe.ts";

export type Listener = DeviceAddress & { server: string; transport: "tcp" | "udp" };

export const dnsPort = 53;
export const dhcp6Port = 547;

export function headAddresses({ address, ipv6 }: Config): Ip[] {
  return [address, ipv6?.address ?? []].flat();
}

export function httpListeners({ interface: device, address, ipv6, ports }: Config): DeviceAddress[] {
  const listeners: DeviceAddress[] = ["lo", device].map((each) => ({
    device: each,
    address,
    port: ports.http,
  }));
  return ipv6 === undefined ? listeners : [...listeners, { device, address: ipv6.address, port: ports.http }];
}

/** Agents reach the head by IPv4, even if their node has booted over IPv6. */
export function heartbeatListeners(config: Config): DeviceAddress[] {
  return httpListeners(config).filter(({ address }) => address === config.address);
}

/** The head's own queries can arrive on the loopback interface. */
export function dnsListeners(config: Config): DeviceAddress[] {
  return [...new Set([config.interface, "lo"])].flatMap((device) =>
    headAddresses(config).map((address) => ({ device, address, port: dnsPort })),
  );
}

export function logListener({ interface: device, address, ports }: Config): DeviceAddress {
  return { device, address, port: ports.logs };
}

/** Returns every fixed port that a head with this configuration opens, apart from those of its HTTP services. */
export function listenersOf(config: Config): Listener[] {
  const { interface: device, address, ipv6, ports, api, networkServices } = config;
  const listeners: Listener[] = [];
  const add = (server: string, transport: Listener["transport"], ...places: DeviceAddress[]): void =>
    void listeners.push(...places.map((place) => ({ ...place, server, transport })));
  const broadcasts = { device, address: "0.0.0.0" as Ipv4 };
  add("dhcp", "udp", { ...broadcasts, port: ports.dhcp });
  add("proxy-dhcp", "udp", { ...broadcasts, port: ports.bootServer });
  add("tftp", "udp", ...headAddresses(config).map((each) => ({ device, address: each, port: ports.tftp })));
  add("http", "tcp", ...httpListeners(config));
  add("heartbeats", "udp", ...heartbeatListeners(config));
  if (ipv6 !== undefined) add("dhcp6", "udp", { device, address: "::" as Ipv6, port: dhcp6Port });
  if (config.nfs.backend !== "none") add("nfs", "tcp", { device: everyDevice, address, port: ports.nfs });
  if (networkServices.dns)
    for (const each of ["udp", "tcp"] as const) add("dns", each, ...dnsListeners(config));
  // chronyd shares its port with the program that synchronizes the machine's clock.
  if (networkServices.ntp) add("ntp", "udp", { device: everyDevice, address, port: ntpPort, isShared: true });
  if (networkServices.logs) add("logs", "tcp", logListener(config));
  // The head starts without the API's port, so only one that the administrator has chosen must be free for a handover.
  if (api.enabled && api.port !== undefined) add("api", "tcp", ...apiPlaces(api));
  return listeners;
}
