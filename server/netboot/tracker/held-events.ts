import { RepeatFilter } from "../../../common/repeat-filter.ts";
import type { ClockStep } from "../../base/lib/clock.ts";
import type { BootEvent } from "../../state/model/boot-event.ts";

/** The maximum number of held events per node. Firmware and loader cause fewer than this before they fetch the boot script. */
const maxEvents = 16;
const warningIntervalMs = 60_000;

/**
 * Holds back the events that would start a new boot of a node that is up, because any client can forge them. The tracker records them only
 * if the node then stops reporting, which shows that it was really reset.
 */
export class HeldEvents {
  readonly #events = new Map<number, BootEvent[]>();
  readonly #warnings = new RepeatFilter(warningIntervalMs, 100_000);

  hold(nodeId: number, event: BootEvent): void {
    const events = this.#events.get(nodeId) ?? [];
    if (events.length < maxEvents) this.#events.set(nodeId, [...events, event]);
  }

  moveTimes(move: ClockStep["move"]): void {
    for (const [nodeId, events] of this.#events)
      this.#events.set(
        nodeId,
        events.map((event) => ({ ...event, atMs: move(event.atMs) })),
      );
  }

  /** Removes and returns the node's events, oldest first. */
  take(nodeId: number): readonly BootEvent[] {
    const events = this.#events.get(nodeId) ?? [];
    this.#events.delete(nodeId);
    return events;
  }

  /** Discards the held events, because the node is still reporting. Returns a warning event about them, at most once a minute. */
  discard(nodeId: number, nowMs: number): BootEvent | undefined {
    const offered = this.take(nodeId).find((event) => event.kind === "offered");
    if (offered === undefined || !this.#warnings.allows(nodeId, nowMs)) return undefined;
    const message = `${offered.mac} requested a network boot as this node while the node was still sending reports`;
    return { kind: "refused", mac: offered.mac, nodeId, atMs: nowMs, step: "offered", message };
  }
}
