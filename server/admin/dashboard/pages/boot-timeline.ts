import { formatDuration } from "../../../../common/time.ts";
import type { WhyStep } from "../../../state/model/responses/boots.ts";
import { shareOf } from "../charts.ts";

const titles = new Map([
  ["offered", "DHCP"],
  ["loader", "Boot loader"],
  ["script", "Boot script"],
  ["kernel", "Kernel"],
  ["initrd", "Initrd"],
  ["overlay", "Overlay"],
  ["starting", "Kernel start"],
  ["root", "Root mount"],
  ["up", "System start"],
]);

/** Returns the steps of a boot as bars on one time axis, in percent. A bar runs from the end of the step before to its own end. */
export function bootTimeline(steps: readonly WhyStep[], nowMs: number): { rows: object[]; total: string } {
  const first = steps.find(({ atMs }) => atMs !== undefined);
  const startMs = (first?.atMs ?? nowMs) - (first?.sinceStartMs ?? 0);
  let reachedMs = 0;
  const spans = steps.map((step) => {
    const fromMs = reachedMs;
    // Downloads may finish out of order.
    reachedMs = Math.max(reachedMs, step.state === "waiting" ? nowMs - startMs : (step.sinceStartMs ?? 0));
    return { step, fromMs, lengthMs: reachedMs - fromMs };
  });
  // A failed step has no end. It gets the rest of the axis.
  const axisMs = Math.max(1, reachedMs) * (steps.some(({ state }) => state === "failed") ? 1.25 : 1);
  const rows = spans.map(({ step: { step, state, text }, fromMs, lengthMs }) => {
    const x = Math.min(99.4, 100 * shareOf(fromMs, axisMs));
    const width = state === "failed" ? 100 - x : Math.max(0.6, 100 * shareOf(lengthMs, axisMs));
    return {
      title: titles.get(step) ?? step,
      state,
      text,
      x: x.toFixed(1),
      width: state === "missing" ? "0" : width.toFixed(1),
      duration: state === "failed" ? "failed" : state === "missing" ? "" : formatDuration(lengthMs),
    };
  });
  return { rows, total: formatDuration(reachedMs) };
}
