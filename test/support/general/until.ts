import { setTimeout as sleep } from "node:timers/promises";
import { scaled } from "./time-limit.ts";

/** Polls until `holds` returns true. Throws after `seconds`: the limit detects a hang, and asserts no speed. */
export async function until(
  what: string,
  holds: () => boolean | Promise<boolean>,
  seconds = 60,
): Promise<void> {
  const limitMs = scaled(seconds * 1000);
  const deadline = performance.now() + limitMs;
  for (let pauseMs = 5; !(await holds()); pauseMs = Math.min(pauseMs * 2, 100)) {
    if (performance.now() > deadline)
      throw new Error(`timed out after ${limitMs / 1000} s waiting for: ${what}`);
    await sleep(pauseMs);
  }
}
