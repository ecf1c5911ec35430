import { readOptionValue } from "../dhcp-options/option-text.ts";
import type { ValidationError } from "../../base/lib/errors.ts";
import type { Network } from "../model/network.ts";
import type { Config } from "./config.ts";

type Fields = Pick<Config, "address" | "networks" | "options" | "ipv6" | "networkServices">;

/** Makes the head the DNS server, router and NTP server of its clients, wherever the configuration names no other. */
export function withServerDefaults<T extends Fields>(config: T): T {
  const { address, ipv6, networkServices: servers } = config;
  const withDns = (network: Network): Network =>
    servers.dns && network.dns.length === 0 ? { ...network, dns: [address] } : network;
  const [local, ...others] = config.networks;
  const ntp = readOptionValue("ntp-servers", address);
  const addsNtp =
    servers.ntp && "option" in ntp && !config.options.some(({ code }) => code === ntp.option.code);
  return {
    ...config,
    // A router must be in the client's subnet, so other subnets keep their own.
    networks: [withDns(servers.nat ? { router: address, ...local } : local), ...others.map(withDns)],
    options: addsNtp ? [...config.options, ntp.option] : config.options,
    ...(servers.dns && ipv6?.dns.length === 0 ? { ipv6: { ...ipv6, dns: [ipv6.address] } } : {}),
  };
}

/** Yields the conflicts of the network servers with other keys. Keys that failed validation must be absent. */
export function* serverClashes({
  networkServices: servers,
  address,
  ipv6,
  ports,
}: Partial<Pick<Config, "networkServices" | "address" | "ipv6" | "ports">>): Generator<ValidationError> {
  for (const [index, forwarder] of (servers?.dnsForwarders ?? []).entries()) {
    if (forwarder === address || forwarder === ipv6?.address) {
      const path = ["networkServices", "dnsForwarders", String(index)];
      yield { path, message: `${forwarder} is the head's own address, so queries would loop` };
    }
  }
  if (servers?.logs === true && ports !== undefined && [ports.http, ports.nfs].includes(ports.logs))
    yield { path: ["ports", "logs"], message: "must differ from ports.http and ports.nfs" };
}
