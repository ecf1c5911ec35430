import { textAt, valueAt } from "./replies.ts";
import type { RedfishSession } from "./session.ts";

/** A BMC whose clock differs from the head's by more than this is not synchronized, so its times are not used. */
const toleranceMs = 60_000;

/** The services of a BMC have started within this time after its own restart. */
const bmcStartMs = 600_000;

/** Returns how long ago a `ComputerSystem` was reset or powered on, by its BMC's clock. Undefined if the BMC cannot tell. */
export async function resetAgoMs(
  system: unknown,
  session: Pick<RedfishSession, "get">,
): Promise<number | undefined> {
  const resetMs = timeOf(textAt(system, "LastResetTime"));
  const manager = textAt([valueAt(system, "Links", "ManagedBy")].flat()[0], "@odata.id");
  if (resetMs === undefined || manager === undefined) return undefined;
  const { body: bmc } = await session.get(manager);
  const bmcNowMs = timeOf(textAt(bmc, "DateTime"));
  if (bmcNowMs === undefined || Math.abs(Date.now() - bmcNowMs) > toleranceMs) return undefined;
  return mayBeOwnStart(bmc, resetMs) ? undefined : bmcNowMs - resetMs;
}

/**
 * On x86 machines, OpenBMC reports the start of its own power service as the reset of the host, even if the host kept running. A restart
 * of such a BMC cannot be distinguished from a power cut.
 */
function mayBeOwnStart(bmc: unknown, resetMs: number): boolean {
  const names = [textAt(bmc, "Name"), textAt(bmc, "Model"), ...Object.keys(valueAt(bmc, "Oem") ?? {})];
  if (!/openbmc/i.test(names.join())) return false;
  const startMs = timeOf(textAt(bmc, "LastResetTime"));
  return startMs === undefined || Math.abs(resetMs - startMs) <= bmcStartMs;
}

/** A time without an offset would be read in the head's time zone, so it is ignored. */
function timeOf(text = ""): number | undefined {
  const atMs = /T.*(?:Z|[+-]\d\d:\d\d)$/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(atMs) ? undefined : atMs;
}
