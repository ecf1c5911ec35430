import { isIpv4 } from "../lib/ipv4.ts";
import type { Mac } from "../lib/mac.ts";
import type { BootEvent } from "../model/boot-event.ts";
import type { DiscoveredMachine } from "../model/node.ts";
import { Allowance } from "./allowance.ts";
import type { BootState } from "./boot-state.ts";

/** A machine that is in no node's ports. */
export type UnknownMachine = BootState & { machine: DiscoveredMachine };

export type UnknownMachineLimits = {
  /** How many are remembered. */
  most: number;
  /** How many new ones are taken in: somebody who makes up addresses must not keep the head busy. */
  newcomers: { burst: number; perSecond: number };
};

/** As many racks as one head serves may show up at once; made-up addresses then need minutes to push a real machine out. */
const defaultLimits: UnknownMachineLimits = { most: 10_000, newcomers: { burst: 10_000, perSecond: 50 } };

/** The machines that are not in the inventory. When the table is full, the least recently seen one is dropped. */
export class UnknownMachines {
  readonly #limits: UnknownMachineLimits;
  readonly #newcomers: Allowance;
  /** The longest silent first. */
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

  /** False when too many have come of late. */
  admits(nowMs: number): boolean {
    return this.#newcomers.take(nowMs);
  }

  /** Adds one, or notes that it was seen again. @returns those that were forgotten for it. */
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

/** What is known of a machine that is none's, after an event. */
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
