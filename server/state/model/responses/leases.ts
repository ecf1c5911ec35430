import { z } from "zod";
import { flag, ipv4, mac, named, number, optionalText, text, uuid } from "./fields.ts";

export const leaseSchema = named("Lease", "A DHCP lease or a declined address.", {
  ip: ipv4.describe("The address. Each address has at most one lease."),
  client: text.describe("The holder: `id:HEX` if the client sent option 61, otherwise `mac:MAC`."),
  mac: mac.describe("The NIC that requested the lease."),
  hostname: optionalText.describe("The node's name, or the host name that an unknown machine sent."),
  state: z
    .enum(["bound", "released", "declined"])
    .describe("`declined`: a client found the address in use, so it is not assigned until this expires."),
  startedAtMs: number.describe("When the lease started."),
  expiresAtMs: number.describe("When the lease ends."),
  node: optionalText.describe("The node that holds the lease."),
  origin: z.enum(["reserved", "pool"]).describe("`reserved`: a node's own address. `pool`: a dynamic one."),
  expired: flag.describe("True if `expiresAtMs` has passed."),
});
export type LeaseResponse = z.output<typeof leaseSchema>;
export type LeasesResponse = { leases: readonly LeaseResponse[] };

export const discoveredMachineSchema = named("DiscoveredMachine", "An unknown machine that tried to boot.", {
  mac: mac.describe("The NIC that sent the boot request."),
  firstSeenMs: number.describe("The time of its first request."),
  lastSeenMs: number.describe("The time of its latest request."),
  firmware: optionalText.describe("The firmware type, such as `bios` or `uefi-x64`."),
  vendorClass: optionalText.describe("The vendor class that the machine sent in option 60."),
  ip: ipv4.exactOptional().describe("The pool address that the machine was last offered."),
  serial: optionalText.describe("The serial number that its loader reported, which may be a placeholder."),
  switchPort: optionalText.describe("The port of one of the `switches` on which it was last seen."),
  uuid: uuid.exactOptional().describe("The UUID that its firmware sent."),
  relayPort: optionalText.describe("The switch port that a DHCP relay reported, as `REMOTE/CIRCUIT`."),
});
export type DiscoveredMachineResponse = z.output<typeof discoveredMachineSchema>;

export const discoveredBmcSchema = named(
  "DiscoveredBmc",
  "A BMC that requested an address and belongs to no node.",
  {
    mac: mac.describe("The NIC that sent the request."),
    network: z
      .enum(["management", "nodes"])
      .describe(
        "Every client of the management network is listed. On the nodes' network, the vendor class must be that of a BMC.",
      ),
    ip: ipv4.exactOptional().describe("The pool address that it was last offered."),
    vendorClass: optionalText.describe("The vendor class that it sent in option 60."),
    lastSeenMs: number.describe("The time of its latest known request."),
  },
);
export type DiscoveredBmcResponse = z.output<typeof discoveredBmcSchema>;
