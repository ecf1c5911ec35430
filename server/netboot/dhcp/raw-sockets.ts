import { type Clock, monotonicClock } from "../../base/lib/clock.ts";
import { messageOf } from "../../base/lib/errors.ts";
import { ipv4ToNumber } from "../../base/lib/ipv4.ts";
import type { Log } from "../../base/lib/log.ts";
import { type AddressProbe, openAddressProbe } from "../../base/net/address-probe.ts";
import { type LinkSender, openLinkSender } from "../../base/net/link-sender.ts";
import type { Config } from "../../state/config/config.ts";
import { ConflictCheck } from "./conflict-check.ts";

/**
 * Options for the raw sockets that send probes and unicast replies. Tests replace the functions that open these
 * sockets.
 */
export type RawSocketOptions = {
  config: Pick<Config, "interface" | "address" | "ports"> & {
    dhcp: Pick<Config["dhcp"], "probe" | "broadcast">;
  };
  log: Log;
  /** The clock for probe timeouts. The default is the monotonic clock. */
  probeClock?: Clock;
  /** Opens the probe sockets. The default uses ARP on the local segment, and ICMP behind relays. */
  openProbe?: (device: string) => AddressProbe;
  /** Opens the sender for unicast replies. The default is a packet socket on the interface. */
  openLink?: typeof openLinkSender;
};

/**
 * Opens the sockets for address probes. Returns undefined if probing is disabled or the process lacks permission;
 * addresses are then offered without a probe.
 */
export function openConflictCheck(options: RawSocketOptions): ConflictCheck | undefined {
  const { config, log, openProbe = openAddressProbe, probeClock = monotonicClock } = options;
  if (config.dhcp.probe === "off") return undefined;
  return orWithout(
    log,
    "conflict detection is unavailable; pool addresses are offered without probing",
    () => new ConflictCheck(openProbe(config.interface), () => probeClock.nowMs()),
  );
}

/**
 * Opens the packet socket for unicast replies. Returns undefined if unicast is disabled or the process lacks
 * permission; replies to clients without an address are then broadcast.
 */
export function openReplyLink(options: RawSocketOptions): LinkSender | undefined {
  const { config, log, openLink = openLinkSender } = options;
  if (config.dhcp.broadcast === "always") return undefined;
  return orWithout(
    log,
    "unicast replies are unavailable; replies to clients without an address are broadcast",
    () => openLink(config.interface, { address: ipv4ToNumber(config.address), port: config.ports.dhcp }),
  );
}

function orWithout<T>(log: Log, lack: string, open: () => T): T | undefined {
  try {
    return open();
  } catch (error) {
    log.warn({ error: messageOf(error) }, `DHCP: ${lack}`);
    return undefined;
  }
}
