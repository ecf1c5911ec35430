import { clipped } from "../../../base/lib/limits.ts";
import type { RackState } from "../../../state/problems/node-condition.ts";
import type { EventResponse } from "../../../state/model/responses/events.ts";

/** Returns events for display, newest first, with their texts shortened to `length` characters. */
export function eventRows(events: readonly EventResponse[], length: number): object[] {
  return events.toReversed().map((event) => ({
    atMs: event.atMs,
    subject: event.node ?? event.mac,
    text: clipped(event.text, length),
    state: stateOf(event),
  }));
}

function stateOf(event: EventResponse): RackState {
  switch (event.kind) {
    case "up":
    case "returned":
      return "up";
    case "lost":
    case "failed":
    case "refused":
      return "failed";
    case "bond":
    case "health":
    case "storage":
      return ["recovered", "rebuilt", "created"].includes(event.change) ? "up" : "degraded";
    case "boot-order":
      return event.change === "failed" ? "failed" : "off";
    case "incident":
      return "degraded";
    case "recovery":
      return event.change === "attempt" || event.change === "held" ? "degraded" : "failed";
    case "stopping":
    case "powered-off":
    case "local":
    case "once":
      return "off";
    default:
      return "booting";
  }
}
