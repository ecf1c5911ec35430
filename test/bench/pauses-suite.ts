import { longestPauseMs, measurePauses, pauseNodes } from "../support/head/pauses.ts";
import { type Bench, Measurements } from "./measuring.ts";
import type { Row } from "./report.ts";

/** Measures how long each heavy admin request holds up the event loop, and with it DHCP. */
export async function pausesSuite({ workplace, quick }: Bench): Promise<Row[]> {
  const measurements = new Measurements();
  const nodes = quick ? 500 : pauseNodes;
  workplace.say(`pauses, admin requests on ${nodes} nodes`);
  for (const { what, delayMs } of await measurePauses(nodes)) {
    const name = `${nodes.toLocaleString("en")} nodes, longest pause during ${what}`;
    measurements.addWithGoal(name, "ms", delayMs, longestPauseMs);
  }
  return measurements.rows("pauses");
}
