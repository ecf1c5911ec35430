import type { ClockStep } from "../../base/lib/clock.ts";
import { isIpv4 } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { BootEvent } from "../../state/model/boot-event.ts";
import type { DiscoveredMachine } from "../../state/model/node.ts";
import { Allowance } from "./allowance.ts";
import type { BootState } from "./boot-state.ts";

/** The boot state of a machine that is not in the inventory. */
export type UnknownMachine = BootState & { machine: DiscoveredMachine };

export type UnknownMachineLimits = {
  /** The maximum number of machines to remember. */
  most: number;
  /** The rate limit for new machines, so that a client with forged addresses cannot keep the head busy. */
  newcomers: { burst: number; perSecond: number };
};

/** `burst` lets a whole cluster appear at once. `perSecond` is low, so that forged requests need minutes to evict a real machine. */
const defaultLimits: UnknownMachineLimits = { most: 10_000, newcomers: { burst: 10_000, perSecond: 50 } };

/** The machines that are not in the inventory. When the table is full, the least recently seen one is dropped. */
export class UnknownMachines {
  readonly #limits: UnknownMachineLimits;
  readonly #newcomers: Allowance;
  /** The least recently seen machine comes first. */
  readonly #byMac = new Map<Mac, UnknownMachine>();

  constructor(limits: UnknownMachineLimits = defaultLimits) {
    this.#limits = limits;
    this.#newcomers = new Allowance(limits.newcomers);
  }

  get(mac: Mac): UnknownMachine | undefined {
    return this.#byMac.get(mac);
  }

  values(): Iterable<UnknownMachine> {
    return this.#byMac.values();
  }

  /** Converts the times after a step of the clock. Returns the MAC addresses of the records that have changed. */
  moveTimes(move: ClockStep["move"]): Mac[] {
    return [...this.#byMac].flatMap(([mac, entry]) => {
      const { firstSeenMs, lastSeenMs } = entry.machine;
      entry.machine = { ...entry.machine, firstSeenMs: move(firstSeenMs), lastSeenMs: move(lastSeenMs) };
      return entry.machine.lastSeenMs === lastSeenMs ? [] : [mac];
    });
  }

  /** Returns false if too many new machines have appeared recently. */
  admits(nowMs: number): boolean {
    return this.#newcomers.take(nowMs);
  }

  /** Adds a machine or marks it as seen again. Returns the MAC addresses of the machines that were evicted to make space. */
  seen(entry: UnknownMachine): Mac[] {
    const { mac } = entry.machine;
    this.#byMac.delete(mac);
    this.#byMac.set(mac, entry);
    const forgotten: Mac[] = [];
    for (const oldest of this.#byMac.keys()) {
      if (this.#byMac.size <= this.#limits.most) break;
      this.#byMac.delete(oldest);
      forgotten.push(oldest);
    }
    return forgotten;
  }
}

/** Returns the record of an unknown machine, updated with an event. */
export function machineSeen(known: DiscoveredMachine | undefined, event: BootEvent): DiscoveredMachine {
  const machine = { ...(known ?? { mac: event.mac, firstSeenMs: event.atMs }), lastSeenMs: event.atMs };
  if (event.kind !== "offered" || event.client === "system") return machine;
  const { firmware, ip, vendorClass, uuid, relayPort } = event;
  return {
    ...machine,
    firmware,
    ...(isIpv4(ip) ? { ip } : {}),
    ...(vendorClass === undefined ? {} : { vendorClass }),
    ...(uuid === undefined ? {} : { uuid }),
    ...(relayPort === undefined ? {} : { relayPort }),
  };
}
