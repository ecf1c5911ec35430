import { z } from "zod";
import { described, optional } from "../../base/lib/described.ts";
import { parseIpv4Range } from "../../base/lib/ipv4.ts";
import { isLinkLocal } from "../../base/lib/ipv6.ts";
import { readOptionItems } from "../dhcp-options/option-text.ts";
import type { DhcpOption } from "../model/node.ts";
import { parseRackCache } from "../model/rack-cache.ts";
import { dnsRecordsSchema } from "./dns-records.ts";
import {
  anyAddress,
  ipv4,
  ipv6,
  mebibytes,
  parsed,
  section,
  subnet,
  toggle,
  withCanonicalAddresses,
} from "./field-types.ts";
import { unknownMachinePolicies } from "../model/unknown-machines.ts";

const domainName = z
  .string()
  .regex(
    /^(?=.{1,253}$)[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?)*$/,
    "expected a lower-case domain name such as cluster.lan, of at most 253 characters and 63 in each label",
  );
const poolText = "a range of addresses such as 10.0.1.200-10.0.1.250";
const pool = z
  .union([z.string(), z.array(z.string())], { error: `expected ${poolText}, or a list of them` })
  .transform((value, context) =>
    [value].flat().flatMap((text, index) => {
      const range = parseIpv4Range(withCanonicalAddresses(text));
      if (range !== undefined) return [range];
      const path = typeof value === "string" ? [] : [index];
      context.addIssue({ code: "custom", path, message: `${JSON.stringify(text)} is not ${poolText}` });
      return [];
    }),
  );
const leaseSeconds = z
  .int()
  .min(60, "must be at least 60 seconds")
  .max(31_536_000, "must be at most 31536000 seconds (one year)");

/** DHCP options by name or number. */
const dhcpOptions = z
  .record(z.string(), z.union([z.string(), z.array(z.string())], "expected a value or a list"), {
    error: "expected options such as ntp-servers: 10.0.1.1",
  })
  .transform((given, context) =>
    Object.entries(given).flatMap(([name, value]): DhcpOption[] => {
      const read = readOptionItems(name, [value].flat());
      if ("option" in read) return [read.option];
      context.addIssue({ code: "custom", path: [name], message: read.error });
      return [];
    }),
  );

const segmentName = z
  .string()
  .regex(/^[^\s/]{1,63}$/, "expected a name of 1 to 63 characters without spaces or slashes");

const rackCache = parsed(parseRackCache, "an HTTP URL with an IPv4 address, such as http://10.0.2.5:8080");

export const furtherNetwork = z.strictObject({
  subnet: described(subnet.clone(), "The subnet in CIDR notation. Subnets must not overlap."),
  sharedNetwork: optional(segmentName, "The name of the subnet's L2 segment."),
  pool: optional(pool, "The address ranges for unknown machines. Without a pool, only nodes get addresses."),
  router: optional(ipv4, "The default gateway in this subnet."),
  dns: optional(z.array(ipv4), "Overrides `dns` in this subnet."),
  domain: optional(domainName, "Overrides `domain` in this subnet."),
  leaseSeconds: optional(leaseSeconds, "Overrides `leaseSeconds` in this subnet."),
  options: optional(
    dhcpOptions,
    "DHCP options for this subnet. Each overrides the same option in `options`.",
  ),
  cache: optional(
    rackCache,
    "The rack cache for the nodes of this subnet. The global `cache` is not inherited.",
  ),
});

const networkServices = section({
  dns: toggle(
    false,
    "Answer DNS queries for the nodes, the head and DHCP leases, and forward other queries.",
  ),
  dnsForwarders: optional(
    z.array(anyAddress, "expected a list of IP addresses").max(3, "must have at most 3 addresses"),
    "Up to 3 DNS servers for other names. If unset, those in the head's /etc/resolv.conf are used.",
  ),
  dnsRecords: optional(
    dnsRecordsSchema,
    "More names in `domain`, such as `login: { cname: n001 }`. Each has `addresses`, `cname` or `srv`.",
  ),
  nat: toggle(false, "Let nodes reach the head's other networks through NAT. Needs the package nftables."),
  ntp: toggle(
    false,
    "Serve the head's time to the nodes. Without the package chrony, the head runs the chronyd of a node image.",
  ),
  logs: toggle(false, "Collect the nodes' journals for `provision logs`."),
  logMebibytes: described(
    mebibytes(1).default(1024),
    "The disk space for the journals of all nodes, in MiB. One node gets at most 16 MiB of it.",
  ),
});

const ipv6Network = z.strictObject({
  address: described(
    ipv6.refine(
      (ip) => !isLinkLocal(ip),
      "a link-local address cannot be used; choose a global or unique local address such as fd77::1",
    ),
    "The head's IPv6 address on the interface. Its /64 prefix is the nodes' network.",
    "fd77::1",
  ),
  dns: described(z.array(ipv6).default([]), "The IPv6 addresses of the nodes' DNS servers."),
});

const interfaceName = z
  .string()
  .regex(/^[^\s/:]{1,15}$/, "expected a network interface such as eth0, of at most 15 characters");

const managementNetwork = z.strictObject({
  interface: described(
    interfaceName.clone(),
    "Its interface, which can be a VLAN that the system has configured.",
    "eth2",
  ),
  address: described(
    ipv4.clone(),
    "The head's address on that interface. With two heads, it moves to the active one.",
    "10.16.0.1",
  ),
  subnet: described(subnet.clone(), "The subnet in CIDR notation.", "10.16.0.0/16"),
  pool: optional(
    pool,
    "The address ranges for unknown BMCs. Without a pool, only the BMCs of nodes get addresses.",
    "10.16.0.200-10.16.0.250",
  ),
  router: optional(ipv4, "The default gateway in this subnet.", "10.16.0.254"),
});

/** The keys of the configuration that define the node network. */
export const networkKeys = {
  interface: described(
    interfaceName,
    "The network interface that faces the nodes. Machines can boot only through this interface.",
  ),
  address: described(ipv4.clone(), "The head's IPv4 address on that interface."),
  subnet: described(subnet.clone(), "The IPv4 subnet of that interface, in CIDR notation."),
  dhcp: section({
    mode: described(
      z.enum(["server", "proxy"]).default("server"),
      "`server` assigns the addresses on this network. `proxy` leaves that to another DHCP server and sends only the boot information (proxyDHCP).",
    ),
    probe: described(
      z.enum(["auto", "off"]).default("auto"),
      "`auto` checks that a pool address is unused before offering it to a machine that never had it, and does the same for the reserved address of a BMC. `off` skips the check.",
    ),
    broadcast: described(
      z.enum(["asked", "always"]).default("asked"),
      "`asked` broadcasts a reply only if the client sets the DHCP broadcast flag. `always` broadcasts to every client that has no address yet, for firmware that needs a broadcast but does not set the flag.",
    ),
  }),
  pool: optional(
    pool,
    "The address range, or list of ranges, for machines that are not in the inventory. It must not contain a node's address. Required when dhcp.mode is `server`; not allowed when it is `proxy`.",
    "10.0.1.200-10.0.1.250",
  ),
  leaseSeconds: described(
    leaseSeconds.default(3600),
    "The DHCP lease time in seconds, from 60 to 31536000 (one year).",
  ),
  domain: described(domainName.default("cluster.lan"), "The DNS domain of the nodes' fully qualified names."),
  router: optional(
    ipv4,
    "The nodes' default gateway. If unset, it is the head if networkServices.nat is true; otherwise there is none.",
  ),
  dns: described(
    z.array(ipv4).default([]),
    "The IPv4 addresses of the nodes' DNS servers. If empty, it is the head if networkServices.dns is true.",
  ),
  cache: optional(
    rackCache,
    "An HTTP cache from which the nodes of this subnet download kernels, initrds and root files. Each entry of `networks` may name its own.\nSee: provision help cache config",
    "http://10.0.1.5:8080",
  ),
  networkServices: described(
    networkServices,
    "Services for the nodes. `provision init` turns on those that cannot clash. Nodes follow a change at their next boot.",
  ),
  networks: described(
    z.array(furtherNetwork).default([]),
    "Additional subnets, behind DHCP relays or on the local segment. Each needs a subnet and may have its own pool, router and DHCP options. dns, domain and leaseSeconds default to the global values.\n" +
      "Subnets with the same `sharedNetwork` are on one L2 segment. The local segment is named after the interface (e.g. eth1). A subnet without `sharedNetwork` is on a segment of its own, behind a relay.",
    [{ subnet: "10.0.2.0/24", pool: "10.0.2.200-10.0.2.250", router: "10.0.2.1", sharedNetwork: "rack2" }],
  ),
  management: optional(
    managementNetwork,
    "A separate network for BMCs and switches. The head serves DHCP there, and DNS and time if `networkServices` has them. Nodes cannot reach it through the head. Needs the package nftables.",
  ),
  options: described(
    dhcpOptions.default([]),
    "DHCP options for all clients, by name or number. A network, group or node can override them.\nSee: provision help options",
    { "ntp-servers": "10.0.1.1" },
  ),
  authoritative: described(
    z.boolean().default(true),
    "Whether to reject (DHCPNAK) a request for an address that the head did not assign to that client. Set to false if another DHCP server serves the same networks.",
  ),
  ipv6: optional(
    ipv6Network,
    "Enables DHCPv6, for firmware that boots over IPv6. If unset, DHCPv6 is off. Not allowed when dhcp.mode is `proxy`.",
  ),
  unknownMachines: described(
    z.enum(unknownMachinePolicies).default("wait"),
    "What the head gives to a machine that is not in the inventory:\n" +
      "  `wait`: a pool address, and a boot loader that waits until the machine is added as a node\n" +
      "  `serial`: a pool address. While a node is known only by its serial number, also a boot loader that starts the machine's disk unless it has such a number. `init --proxy` sets this\n" +
      "  `address`: a pool address only\n" +
      "  `ignore`: nothing",
  ),
};
