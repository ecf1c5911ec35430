import { join } from "node:path";
import { execa } from "execa";
import type { Pause } from "./pauses-driver.ts";

/** With this many nodes, no pause of the head's event loop may be longer. */
export const pauseNodes = 5000;
export const longestPauseMs = 500;

/** Returns the longest pause of the event loop during each of the heaviest admin requests. */
export async function measurePauses(nodes: number): Promise<Pause[]> {
  const driver = join(import.meta.dirname, "pauses-driver.ts");
  const { stdout } = await execa(process.execPath, [driver, String(nodes)], { lines: true });
  return stdout.map((line) => JSON.parse(line) as Pause);
}
