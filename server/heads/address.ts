import { writeFileSync } from "node:fs";
import type { Config } from "../config/config.ts";
import { orUndefined } from "../lib/errors.ts";
import { ipv4ToNumber } from "../lib/ipv4.ts";
import { ipv6ToBytes } from "../lib/ipv6.ts";
import { openAddressProbe } from "../net/address-probe.ts";
import { announceAddress } from "../net/announce.ts";
import { addAddress, type InterfaceAddress, removeAddress } from "../net/interface-address.ts";
import { pause } from "../os/timers.ts";

/** The kernel rounds its timer for address lifetimes, and removes an address up to this much too late. */
const kernelDelayMs = 550;

/** Announcements are repeated, because a neighbour that has missed them uses the old MAC address for up to a minute. */
const announceEveryMs = 1000;

const probeMs = 30;
const maxProbeMs = 2000;

type AddressConfig = Pick<Config, "interface" | "address" | "subnet" | "ipv6">;

/**
 * The address that nodes use for the head. It always has a lifetime, so that the kernel removes it in time even if
 * this process is killed or frozen.
 */
export class MovingAddress {
  readonly #config: AddressConfig;
  readonly #addresses: readonly InterfaceAddress[];
  #expiresAtMs = -Infinity;
  #announcedAtMs = -Infinity;

  constructor(config: AddressConfig) {
    const { address, subnet, ipv6 } = config;
    this.#config = config;
    this.#addresses = [
      { bytes: Uint8Array.from(address.split("."), Number), prefixBits: subnet.bits },
      ...(ipv6 === undefined ? [] : [{ bytes: ipv6ToBytes(ipv6.address), prefixBits: 64 }]),
    ];
  }

  /** Holds the address until `deadlineMs` at the latest, on the clock of `performance.now`. @throws AppError */
  holdUntil(deadlineMs: number): void {
    const device = this.#config.interface;
    const nowMs = performance.now();
    const seconds = Math.floor((deadlineMs - kernelDelayMs - nowMs) / 1000);
    if (seconds < 1 || nowMs + seconds * 1000 <= this.#expiresAtMs) return;
    for (const address of this.#addresses) addAddress(device, address, seconds);
    this.#expiresAtMs = nowMs + seconds * 1000;
    // If the process was held up, the lifetime has started too late and must be shortened.
    if (performance.now() + seconds * 1000 > deadlineMs - kernelDelayMs / 2) {
      this.#expiresAtMs = -Infinity;
      return deadlineMs - performance.now() > 1000 + kernelDelayMs
        ? this.holdUntil(deadlineMs)
        : this.release();
    }
    if (nowMs - this.#announcedAtMs < announceEveryMs) return;
    this.#announcedAtMs = nowMs;
    for (const { bytes } of this.#addresses) announceAddress(device, bytes);
  }

  /** Removes the address, even if the system's network configuration has added it. @throws AppError */
  release(): void {
    const device = this.#config.interface;
    this.#expiresAtMs = -Infinity;
    this.#announcedAtMs = -Infinity;
    // Without this setting, removing the first address of a subnet also removes the machine's own address.
    orUndefined(() => writeFileSync(`/proc/sys/net/ipv4/conf/${device}/promote_secondaries`, "1"));
    for (const address of this.#addresses) removeAddress(device, address);
  }

  /**
   * Waits briefly until no other machine responds to ARP for the address, and returns the MAC address of one that still
   * does. The other head's kernel can be a second late if another of its addresses has just changed.
   */
  async waitUntilFree(signal: AbortSignal): Promise<string | undefined> {
    const address = ipv4ToNumber(this.#config.address);
    const probe = openAddressProbe(this.#config.interface);
    const deadlineMs = performance.now() + maxProbeMs;
    try {
      for (;;) {
        probe.ask(address, "arp");
        await pause(probeMs, signal);
        const holder = probe.answers().find((reply) => reply.address === address && reply.mac !== undefined);
        if (holder === undefined || signal.aborted || performance.now() > deadlineMs) return holder?.mac;
      }
    } finally {
      probe.close();
    }
  }
}
