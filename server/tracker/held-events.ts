import { RepeatFilter } from "../../common/repeat-filter.ts";
import type { BootEvent } from "../model/boot-event.ts";

/** This is more than the firmware and the loader cause before the boot script is fetched. */
const maxEvents = 16;
const warningIntervalMs = 60_000;

/**
 * Holds the events that would start a new boot of a node that is up. Any client can cause them, so they count only if the
 * node then stays silent.
 */
export class HeldEvents {
  readonly #events = new Map<number, BootEvent[]>();
  readonly #warnings = new RepeatFilter(warningIntervalMs, 100_000);

  hold(nodeId: number, event: BootEvent): void {
    const events = this.#events.get(nodeId) ?? [];
    if (events.length < maxEvents) this.#events.set(nodeId, [...events, event]);
  }

  /** Removes and returns the node's events, oldest first. */
  take(nodeId: number): readonly BootEvent[] {
    const events = this.#events.get(nodeId) ?? [];
    this.#events.delete(nodeId);
    return events;
  }

  /** Discards the events of a node that has reported since. Returns an event that records this, at most once a minute. */
  discard(nodeId: number, nowMs: number): BootEvent | undefined {
    const offered = this.take(nodeId).find((event) => event.kind === "offered");
    if (offered === undefined || !this.#warnings.allows(nodeId, nowMs)) return undefined;
    const message = `${offered.mac} requested a network boot as this node while the node was still sending reports`;
    return { kind: "refused", mac: offered.mac, nodeId, atMs: nowMs, step: "offered", message };
  }
}
