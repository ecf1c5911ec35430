import { LRUCache } from "lru-cache";
import type { ClockStep } from "../../base/lib/clock.ts";
import type { Mac } from "../../base/lib/mac.ts";
import { isSameUuid, type Uuid } from "./machine-identity.ts";

/** If one MAC address appears with two UUIDs within this time, two machines are using it. Moving a NIC would take longer. */
const aliveMs = 600_000;
/** The maximum number of MAC addresses to remember. The least recently seen one is dropped first. */
const portsKept = 200_000;

type Sighting = { uuid: Uuid; atMs: number };

/**
 * The identifiers in a request. If `isOwnUuid` is true, the UUID is ignored, because the firmware generated it and it is not the board's.
 */
type Shown = { mac: Mac | undefined; uuid: Uuid | undefined; isOwnUuid?: boolean };

/** Remembers the UUIDs recently sent with each MAC address, to detect two running machines that use the same MAC. */
export class UuidSightings {
  /** The last two UUIDs of each MAC address, the newest first. The option `max` would allocate the whole table at once. */
  readonly #byMac = new LRUCache<Mac, readonly Sighting[]>({ maxSize: portsKept, sizeCalculation: () => 1 });

  onClockStep({ move }: ClockStep): void {
    for (const sightings of this.#byMac.values()) for (const each of sightings) each.atMs = move(each.atMs);
  }

  note({ mac, uuid, isOwnUuid }: Shown, atMs: number): void {
    if (mac === undefined || uuid === undefined || isOwnUuid === true) return;
    const earlier = this.#byMac.peek(mac)?.find((sighting) => !isSameUuid(sighting.uuid, uuid));
    this.#byMac.set(mac, [{ uuid, atMs }, ...(earlier === undefined ? [] : [earlier])]);
  }

  /** Returns the UUID of another machine that recently sent a request with the same MAC address. */
  otherOf({ mac, uuid, isOwnUuid }: Shown, nowMs: number): Uuid | undefined {
    if (mac === undefined || uuid === undefined || isOwnUuid === true) return undefined;
    return this.#byMac
      .peek(mac)
      ?.find((sighting) => nowMs - sighting.atMs < aliveMs && !isSameUuid(sighting.uuid, uuid))?.uuid;
  }
}
