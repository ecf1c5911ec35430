/**
 * Replaces Date.now in the driver and, through --import, in the head. The clock starts just after the
 * state was saved, so recorded leases never expire. It runs slowly, so no node is marked as lost during
 * a suite, however busy the machine is.
 */
export const realNow = Date.now;

const slowdown = 100;

/** Returns the value of COMPAT_CLOCK for a clock that starts now at `startMs`. */
export function clockStartingAt(startMs: number): string {
  return `${startMs} ${realNow()}`;
}

// The head would take a clock that is slower than its monotonic clock for one that is set back again and again.
const realUptime = process.uptime.bind(process);
process.uptime = () => realUptime() / (process.env["COMPAT_CLOCK"] === undefined ? 1 : slowdown);

Date.now = () => {
  const [startMs, realStartMs] = process.env["COMPAT_CLOCK"]?.split(" ").map(Number) ?? [];
  if (startMs === undefined || realStartMs === undefined) return realNow();
  return startMs + Math.floor((realNow() - realStartMs) / slowdown);
};
