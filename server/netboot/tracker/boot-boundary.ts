import type { BootEvent } from "../../state/model/boot-event.ts";
import { type Phase, stepIndex } from "../../state/model/phase.ts";

/**
 * Returns true if the event starts a new boot of a machine in `phase`. Repeats within one boot return false: a second DHCP DISCOVER from
 * the firmware, iPXE's own DHCP request, and a boot script that restarts after a failed download.
 */
export function beginsBoot(phase: Phase, event: BootEvent): boolean {
  if (event.kind === "offered" && event.client === "firmware") return phase !== "offered";
  if (phase === "local" && (event.kind === "loader" || event.kind === "local")) return false;
  if ((event.kind === "offered" && event.client === "ipxe") || event.kind === "loader") {
    return !isBetween(phase, "offered", "script");
  }
  return (
    (event.kind === "script" || event.kind === "waiting" || event.kind === "local") &&
    !isBetween(phase, "offered", "overlay")
  );
}

function isBetween(phase: Phase, first: Phase, last: Phase): boolean {
  const index = stepIndex(phase);
  return index >= stepIndex(first) && index <= stepIndex(last);
}
