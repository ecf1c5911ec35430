import { setFlagsFromString } from "node:v8";

/** docs/design/runtime.md gives the reason for each flag. V8 reads them at each use, so they can be set after its start. */
const flags = ["--no-parallel-scavenge", "--no-concurrent-array-buffer-sweeping"];

let isMaglevOff = false;

/**
 * Keeps V8's helper threads from waking on an idle node. Call it first. The flags are not on the command line, because that is part of
 * the image, and an image can be older than the agent.
 */
export function calmHelperThreads(): void {
  setFlagsFromString([...flags, "--no-maglev"].join(" "));
  isMaglevOff = true;
}

/** Turns the Maglev compiler on again, which makes jobs cheaper. It then stays on, because compilations may be pending at any time. */
export function optimizeForJobs(): void {
  if (isMaglevOff) setFlagsFromString("--maglev");
  isMaglevOff = false;
}
