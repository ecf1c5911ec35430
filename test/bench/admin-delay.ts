import { join } from "node:path";
import { execa } from "execa";
import type { AdminDelay } from "./admin-delay-driver.ts";
import type { Bench, Measurements } from "./measuring.ts";

const goalMs = 200;

/** Measures how long each heavy admin request holds up the event loop, and with it DHCP. */
export async function measureAdminDelay(
  { workplace, quick }: Bench,
  measurements: Measurements,
): Promise<void> {
  const nodes = quick ? 10_000 : 100_000;
  workplace.say(`scale, admin requests on ${nodes} nodes`);
  const { stdout } = await execa(
    process.execPath,
    [join(import.meta.dirname, "admin-delay-driver.ts"), String(nodes)],
    { lines: true },
  );
  for (const line of stdout) {
    const { what, delayMs } = JSON.parse(line) as AdminDelay;
    measurements.addWithGoal(
      `${nodes.toLocaleString("en")} nodes, longest delay during ${what}`,
      "ms",
      delayMs,
      goalMs,
    );
  }
}
