import { setTimeout as sleep } from "node:timers/promises";

/** Long enough for a busy machine: the limit detects a hang, and asserts no speed. */
const limitMs = 60_000;

/** Polls until `holds` returns true. Throws after a minute. */
export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const deadline = performance.now() + limitMs;
  for (let pauseMs = 5; !(await holds()); pauseMs = Math.min(pauseMs * 2, 100)) {
    if (performance.now() > deadline)
      throw new Error(`timed out after ${limitMs / 1000} s waiting for: ${what}`);
    await sleep(pauseMs);
  }
}
