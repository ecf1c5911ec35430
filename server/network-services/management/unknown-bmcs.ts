import { LRUCache } from "lru-cache";
import type { ClockStep } from "../../base/lib/clock.ts";
import { type Ipv4, isIpv4, subnetContains } from "../../base/lib/ipv4.ts";
import type { Mac } from "../../base/lib/mac.ts";
import type { ManagementNetwork } from "../../state/config/config.ts";
import { addressInUse, type Contact } from "../../state/model/contact.ts";
import type { Directory } from "../../state/model/directory.ts";
import type { Lease } from "../../state/model/node.ts";
import type { DiscoveredBmcResponse } from "../../state/model/responses/leases.ts";

/** When the table is full, the least recently seen BMC is dropped. */
const mostBmcs = 10_000;

/** Remembers the BMCs that have requested an address since the head started, including those that got none. */
export class UnknownBmcs {
  readonly #byMac = new LRUCache<Mac, DiscoveredBmcResponse>({ max: mostBmcs });
  /** Only the BMCs of nodes can be in this set, so it needs no limit. */
  readonly #withoutAddress = new Set<Mac>();

  onClockStep({ move }: ClockStep): void {
    for (const bmc of this.#byMac.values()) bmc.lastSeenMs = move(bmc.lastSeenMs);
  }

  note(network: DiscoveredBmcResponse["network"], contact: Contact): void {
    const { mac, address = "", vendorClass, atMs, outcome, detail } = contact;
    if (mac === undefined) return;
    if (detail === addressInUse) this.#withoutAddress.add(mac);
    else if (outcome === "answered") this.#withoutAddress.delete(mac);
    const ip: Ipv4 | undefined = isIpv4(address) ? address : undefined;
    const before = this.#byMac.peek(mac);
    this.#byMac.set(mac, {
      ...(before?.network === network ? before : {}),
      mac,
      network,
      lastSeenMs: atMs,
      ...(ip === undefined ? {} : { ip }),
      ...(vendorClass === undefined ? {} : { vendorClass }),
    });
  }

  /** Returns true if a BMC has got no address because another device has its reserved one. */
  hasConflict(mac: Mac): boolean {
    return this.#withoutAddress.has(mac);
  }

  /** Returns when a client last sent a request on the management network, also if it is the BMC of a node. */
  lastSeenOnManagement(mac: Mac): number | undefined {
    const bmc = this.#byMac.peek(mac);
    return bmc?.network === "management" ? bmc.lastSeenMs : undefined;
  }

  /** Returns those that belong to no node. The leases add the ones that have not sent a request since the head started. */
  list(
    directory: Directory,
    management: ManagementNetwork | undefined,
    leases: readonly Lease[],
    nowMs: number,
  ): DiscoveredBmcResponse[] {
    const leased = leases
      .filter(({ ip }) => management !== undefined && subnetContains(management.subnet, ip))
      .filter(
        ({ mac, state, expiresAtMs }) => state === "bound" && expiresAtMs > nowMs && !this.#byMac.has(mac),
      )
      .map(({ mac, ip, startedAtMs }) => ({
        mac,
        ip,
        network: "management" as const,
        lastSeenMs: startedAtMs,
      }));
    const known = new Set(directory.nodes().map(({ settings }) => settings?.bmc?.mac));
    return [...this.#byMac.values(), ...leased]
      .filter(({ mac }) => !known.has(mac) && directory.byMac(mac) === undefined)
      .toSorted((one, other) => one.mac.localeCompare(other.mac));
  }
}
