import { writeFileSync } from "node:fs";
import type { Config } from "../state/config/config.ts";
import { AppError, orUndefined } from "../base/lib/errors.ts";
import { type Ip, ipv6ToBytes } from "../base/lib/ipv6.ts";
import { holderOf } from "../base/net/address-holder.ts";
import { announceAddress } from "../base/net/announce.ts";
import { addAddress, type InterfaceAddress, removeAddress } from "../base/net/interface-address.ts";

/** The kernel rounds its timer for address lifetimes, and removes an address up to this much too late. */
const kernelDelayMs = 550;

/** Announcements are repeated, because a neighbour that has missed them uses the old MAC address for up to a minute. */
const announcements = { earlyMs: 1000, earlyForMs: 60_000, laterMs: 10_000 };

const probeMs = 30;
const maxProbeMs = 2000;

type AddressConfig = Pick<Config, "interface" | "address" | "subnet" | "ipv6" | "management">;

/**
 * The address that nodes use for the head. It always has a lifetime, so that the kernel removes it in time even if
 * this process is killed or frozen.
 */
export class MovingAddress {
  readonly #config: AddressConfig;
  readonly #addresses: readonly InterfaceAddress[];
  /** Its errors are ignored, because a missing interface must not end the term. The status of its components reports it. */
  readonly #management: MovingAddress | undefined;
  #expiresAtMs = -Infinity;
  #announcedAtMs = -Infinity;
  #heldSinceMs: number | undefined;

  constructor(config: AddressConfig) {
    const { address, subnet, ipv6 } = config;
    this.#config = config;
    this.#management = config.management && new MovingAddress(config.management);
    this.#addresses = [
      { bytes: Uint8Array.from(address.split("."), Number), prefixBits: subnet.bits },
      ...(ipv6 === undefined ? [] : [{ bytes: ipv6ToBytes(ipv6.address), prefixBits: 64 }]),
    ];
  }

  /** Holds the address until `deadlineMs` at the latest, on the clock of `performance.now`. @throws AppError */
  holdUntil(deadlineMs: number): void {
    orUndefined(() => this.#management?.holdUntil(deadlineMs));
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
    const isEarly = nowMs - (this.#heldSinceMs ??= nowMs) < announcements.earlyForMs;
    if (nowMs - this.#announcedAtMs < announcements[isEarly ? "earlyMs" : "laterMs"]) return;
    this.#announcedAtMs = nowMs;
    for (const { bytes } of this.#addresses) announceAddress(device, bytes);
  }

  /** Removes the address, even if the system's network configuration has added it. @throws AppError */
  release(): void {
    orUndefined(() => this.#management?.release());
    const device = this.#config.interface;
    this.#expiresAtMs = -Infinity;
    this.#announcedAtMs = -Infinity;
    this.#heldSinceMs = undefined;
    // Without this setting, removing the first address of a subnet also removes the machine's own address.
    orUndefined(() => writeFileSync(`/proc/sys/net/ipv4/conf/${device}/promote_secondaries`, "1"));
    for (const address of this.#addresses) removeAddress(device, address);
  }

  /**
   * Waits briefly until no other machine responds for the address. The other head's kernel can be a second late if another of
   * its addresses has just changed. @throws AppError if one still does
   */
  async waitUntilFree(signal: AbortSignal): Promise<void> {
    const deadlineMs = performance.now() + maxProbeMs;
    for (;;) {
      const conflict = await addressConflict(this.#config);
      if (conflict === undefined || signal.aborted) return;
      if (performance.now() > deadlineMs) throw conflict;
    }
  }
}

/** Returns an error if another machine has the moving address, of either family. */
export async function addressConflict(
  config: AddressConfig,
  addresses: readonly Ip[] = [config.address, config.ipv6?.address ?? []].flat(),
): Promise<AppError | undefined> {
  const holders = await Promise.all(
    addresses.map((address) => holderOf(address, config.interface, { attempts: 1, waitMs: probeMs })),
  );
  const at = holders.findIndex((holder) => holder !== undefined);
  if (at === -1) return undefined;
  return new AppError("conflict", `another machine (${holders[at]}) has the address ${addresses[at]}`, {
    hint: "remove the address from that machine and from its network configuration, or power it off",
  });
}
