import { networkInterfaces } from "node:os";
import pLimit from "p-limit";
import type { BmcTask } from "../../../common/tasks.ts";
import { type Ipv4, isHostOf, isIpv4, subnetOf } from "../../base/lib/ipv4.ts";
import { holderOf, respondsToEcho } from "../../base/net/address-holder.ts";
import type { Config } from "../../state/config/config.ts";

/** Returns the device that responds at an address, or undefined if none does. @throws if the head cannot find that out */
export type FindResponder = (address: Ipv4) => Promise<BmcTask["responder"]>;

/** The processor of a switch or a BMC can take long to respond. */
const patience = { attempts: 3, waitMs: 400 };

/** Each probe has sockets of its own, which receive the replies to all probes. */
const concurrentProbes = 32;

/** Probes with ARP on the head's own segments, because no firewall blocks that, and with an ICMP echo elsewhere. */
export function responderFinder(config: Pick<Config, "interface" | "management">): FindResponder {
  const limit = pLimit(concurrentProbes);
  return (address) =>
    limit(async () => {
      const local = localSegment(address);
      // A loopback address leads to a simulator or a tunnel.
      if (local?.isLoopback === true) return undefined;
      if (local?.own === address) throw new Error("it is an address of the head");
      if (local !== undefined) {
        const mac = await holderOf(address, local.device, patience);
        return mac === undefined ? undefined : { mac };
      }
      const { management } = config;
      if (management !== undefined && isHostOf(management.subnet, address))
        throw new Error(`the management interface ${management.interface} is down`);
      return (await respondsToEcho(address, config.interface, patience)) ? {} : undefined;
    });
}

/** Returns the interface whose subnet contains an address. Node.js lists only the interfaces that have a carrier. */
export function localSegment(address: Ipv4): { device: string; own: Ipv4; isLoopback: boolean } | undefined {
  const segments = Object.entries(networkInterfaces()).flatMap(([label, entries = []]) =>
    entries.flatMap(({ address: own, cidr, internal }) =>
      isIpv4(own) && isHostOf(subnetOf(own, Number(cidr?.split("/")[1] ?? 32)), address)
        ? { device: label.replace(/:.*/, ""), own, isLoopback: internal }
        : [],
    ),
  );
  return segments.find(({ own }) => own === address) ?? segments[0];
}
