import type { Tracker } from "../../../server/netboot/tracker/tracker.ts";

/** Lets time pass as a running head sees it: it looks for silent nodes all the while. */
export function pass(ms: number, clock: { now: number }, tracker: Tracker): void {
  const endMs = clock.now + ms;
  while (clock.now < endMs) {
    clock.now = Math.min(endMs, clock.now + 500);
    while (tracker.lookForSilence());
  }
}
