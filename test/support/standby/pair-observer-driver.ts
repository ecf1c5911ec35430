// Runs on a client of a pair. It requests leases for ever new clients and sends ARP requests for the moving address.
import type { Ipv4 } from "../../../server/base/lib/ipv4.ts";
import { ipv4ToNumber } from "../../../server/base/lib/ipv4.ts";
import { openAddressProbe } from "../../../server/base/net/address-probe.ts";
import { DhcpLoad } from "../dhcp/dhcp-load.ts";

/** A line of the output: a lease that was acknowledged, or the MAC addresses that responded to one ARP request. */
export type Observed = { lease: { mac: string; ip: string } } | { holders: string[] };

const print = (line: Observed): void => void process.stdout.write(`${JSON.stringify(line)}\n`);
const [relay, server] = process.argv.slice(2) as [Ipv4, Ipv4];

await new DhcpLoad({
  device: "eth0",
  relay,
  server,
  exchangesPerSecond: 10,
  clients: 30_000,
  onAcknowledged: ({ mac, ip }) => print({ lease: { mac, ip } }),
}).start();

const probe = openAddressProbe("eth0");
const address = ipv4ToNumber(server);
let last = "";
setInterval(() => {
  const replies = probe.answers().filter((reply) => reply.address === address);
  const holders = [...new Set(replies.flatMap(({ mac }) => mac ?? []))];
  if (holders.join() !== last) print({ holders });
  last = holders.join();
  probe.ask(address, "arp");
}, 20);
