import { textAt, valueAt } from "./replies.ts";
import type { RedfishSession } from "./session.ts";

/** A BMC whose clock differs from the head's by more than this is not synchronized, so its times are not used. */
const toleranceMs = 60_000;

/** Returns how long ago a `ComputerSystem` was reset or powered on, by its BMC's clock. Undefined if the BMC cannot tell. */
export async function resetAgoMs(
  system: unknown,
  session: Pick<RedfishSession, "get">,
): Promise<number | undefined> {
  const resetMs = timeOf(textAt(system, "LastResetTime"));
  const manager = textAt([valueAt(system, "Links", "ManagedBy")].flat()[0], "@odata.id");
  if (resetMs === undefined || manager === undefined) return undefined;
  const bmcNowMs = timeOf(textAt((await session.get(manager)).body, "DateTime"));
  if (bmcNowMs === undefined || Math.abs(Date.now() - bmcNowMs) > toleranceMs) return undefined;
  return bmcNowMs - resetMs;
}

/** A time without an offset would be read in the head's time zone, so it is ignored. */
function timeOf(text = ""): number | undefined {
  const atMs = /T.*(?:Z|[+-]\d\d:\d\d)$/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(atMs) ? undefined : atMs;
}
