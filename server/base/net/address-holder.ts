import { networkInterfaces } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { orUndefined } from "../lib/errors.ts";
import { type Ipv4, ipv4ToNumber, isIpv4 } from "../lib/ipv4.ts";
import { type Ip, type Ipv6, ipv6FromBytes, ipv6ToBytes } from "../lib/ipv6.ts";
import { macFromBytes } from "../lib/mac.ts";
import { openAddressProbe } from "./address-probe.ts";
import { ethernetLink } from "./ethernet-link.ts";
import { openIcmpv6Socket } from "./icmpv6-socket.ts";

/** `replies` returns the MAC addresses that have responded since its last call. */
type Probe = { ask: () => void; replies: () => string[]; close: () => void };

// RFC 4861, sections 4.3, 4.4 and 4.6.1.
const solicitation = 135;
const advertisement = 136;
const targetAt = 8;
const optionsAt = 24;

/** Returns the MAC address of another machine that has an address, or undefined if none responds on the device's segment. */
export async function holderOf(
  address: Ip,
  device: string,
  { attempts, waitMs } = { attempts: 3, waitMs: 150 },
): Promise<string | undefined> {
  // A machine without IPv6 cannot add such an address either.
  const probe = isIpv4(address)
    ? arpProbe(address, device)
    : orUndefined(() => neighbourProbe(address, device));
  if (probe === undefined) return undefined;
  try {
    for (let attempt = 0; attempt < attempts; attempt += 1) {
      probe.ask();
      await sleep(waitMs);
      // A second NIC of this machine on the same segment responds for all of the machine's addresses.
      const holder = probe.replies().find((mac) => !isOwnMac(mac));
      if (holder !== undefined) return holder;
    }
    return undefined;
  } finally {
    probe.close();
  }
}

/** Returns true if an address responds to an ICMP echo, which also crosses routers. `device` is any Ethernet interface. */
export async function respondsToEcho(
  address: Ipv4,
  device: string,
  { attempts, waitMs }: { attempts: number; waitMs: number },
): Promise<boolean> {
  const probe = openAddressProbe(device);
  const wanted = ipv4ToNumber(address);
  try {
    for (let attempt = 0; attempt < attempts; attempt += 1) {
      probe.ask(wanted, "echo");
      await sleep(waitMs);
      if (probe.answers().some((reply) => reply.address === wanted)) return true;
    }
    return false;
  } finally {
    probe.close();
  }
}

function isOwnMac(mac: string): boolean {
  return Object.values(networkInterfaces()).some((addresses) => addresses?.[0]?.mac === mac);
}

function arpProbe(address: Ipv4, device: string): Probe {
  const probe = openAddressProbe(device);
  const wanted = ipv4ToNumber(address);
  return {
    ask: () => probe.ask(wanted, "arp"),
    replies: () => probe.answers().flatMap((reply) => (reply.address === wanted ? (reply.mac ?? []) : [])),
    close: () => probe.close(),
  };
}

function neighbourProbe(address: Ipv6, device: string): Probe {
  const target = Buffer.from(ipv6ToBytes(address));
  const header = Buffer.of(solicitation, 0, 0, 0, 0, 0, 0, 0);
  const question = Buffer.concat([header, target, Buffer.of(1, 1), ethernetLink(device).mac]);
  // This is the solicited-node group of the address (RFC 4291, section 2.7.1).
  const group = Buffer.concat([Buffer.from("ff0200000000000000000001ff", "hex"), target.subarray(13)]);
  const macs: string[] = [];
  const socket = openIcmpv6Socket({
    device,
    type: advertisement,
    group: "ff02::1" as Ipv6,
    onMessage: (bytes) => {
      const mac =
        bytes[optionsAt] === 2 ? macFromBytes(bytes.subarray(optionsAt + 2, optionsAt + 8)) : undefined;
      if (mac !== undefined && target.equals(bytes.subarray(targetAt, optionsAt))) macs.push(mac);
    },
  });
  return {
    ask: () => socket.send(question, ipv6FromBytes(group)),
    replies: () => macs.splice(0),
    close: socket.close,
  };
}
