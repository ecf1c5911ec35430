import { type Ipv4, ipv4FromNumber, ipv4ToNumber, isHostOf } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { networkOf } from "../model/network.ts";
import type { InventoryView, Site } from "./change.ts";

/** A device that has replied at an address. Its MAC address is unknown if it is behind a router. */
export type Responder = { mac?: Mac };

/** Probes addresses in the head's networks, and returns those at which a device has replied. */
export type ProbeAddresses = (ips: readonly Ipv4[]) => Promise<ReadonlyMap<Ipv4, Responder>>;

/** Each round after a conflict probes twice as many further addresses, so a row of devices costs few rounds. */
const firstLookAhead = 16;
/** The rounds are limited, because a router with proxy ARP may reply at every address. */
const maxRounds = 6;

/** Probes each address at most once while one change is planned. */
export class AddressProbes {
  readonly #probe: ProbeAddresses | undefined;
  readonly #probed = new Set<Ipv4>();
  readonly #responders = new Map<Ipv4, Responder>();

  constructor(probe: ProbeAddresses | undefined) {
    this.#probe = probe;
  }

  readonly responderAt = (ip: Ipv4): Responder | undefined => this.#responders.get(ip);

  /** Probes those of the addresses that were not probed before, and returns the ones at which a device replies. */
  async probe(ips: readonly Ipv4[]): Promise<Ipv4[]> {
    if (this.#probe === undefined) return [];
    const fresh = ips.filter((ip) => !this.#probed.has(ip));
    if (fresh.length === 0) return [];
    for (const ip of fresh) this.#probed.add(ip);
    const found = await this.#probe(fresh);
    for (const [ip, responder] of found) this.#responders.set(ip, responder);
    return [...found.keys()];
  }

  /** Runs `plan` again until no device replies at an address that it has chosen. The plan avoids the devices in `responderAt`. */
  async planAroundDevices<Plan>(
    { site }: InventoryView,
    plan: () => Promise<Plan>,
    chosenAddresses: (result: Plan) => readonly Ipv4[],
  ): Promise<Plan> {
    for (let round = 0; ; round += 1) {
      const result = await plan();
      if (round === maxRounds) return result;
      const chosen = chosenAddresses(result);
      const taken = await this.probe(chosen);
      if (taken.length === 0) return result;
      // The next plan will choose from the following addresses, so they are probed in advance.
      await this.probe(followingAddresses(chosen, taken.length + firstLookAhead * 2 ** round, site));
    }
  }
}

/** Returns up to `count` addresses after the last chosen one in each subnet. */
function followingAddresses(chosen: readonly Ipv4[], count: number, { networks }: Site): Ipv4[] {
  const lastBySubnet = new Map(chosen.map((ip) => [networkOf(ip, networks)?.subnet, ipv4ToNumber(ip)]));
  return [...lastBySubnet].flatMap(([subnet, last]) =>
    Array.from({ length: count }, (_, offset) => ipv4FromNumber(last + 1 + offset)).filter(
      (ip) => subnet !== undefined && isHostOf(subnet, ip),
    ),
  );
}
