import type { PowerTarget } from "../../../state/model/power.ts";
import type { BmcInventory, BmcPart } from "../../../state/model/responses/bmc.ts";
import { problemsIn } from "../event-log.ts";
import { healthOf } from "../health.ts";
import { type PartReader, readParts } from "../inventory-parts.ts";
import { readBiosSettings } from "./bios-settings.ts";
import { readFirmware } from "./firmware.ts";
import { healthProblems } from "./health.ts";
import { readLogs } from "./logs.ts";
import { machineOf } from "./machine.ts";
import { Resources } from "./resources.ts";
import type { RedfishSession } from "./session.ts";

/** Reads the health, the event logs, the BIOS settings and the firmware versions of a Redfish system. It changes nothing. */
export function readRedfishInventory(
  parts: readonly BmcPart[],
  { bmc, signal }: PowerTarget,
  session: RedfishSession,
  system: unknown,
): Promise<BmcInventory> {
  const reader =
    (read: (resources: Resources) => ReturnType<PartReader>): PartReader =>
    (omit) =>
      read(new Resources(session, omit));
  const readers = {
    health: reader(async (resources) => ({
      health: healthOf(await healthProblems(await machineOf(system, resources), resources), bmc),
    })),
    log: reader(async (resources) =>
      problemsIn(await readLogs(await machineOf(system, resources), resources), bmc, resources.omit),
    ),
    settings: reader(async (resources) => ({ settings: await readBiosSettings(system, resources) })),
    firmware: reader(async (resources) => ({ firmware: await readFirmware(resources) })),
  };
  return readParts(parts, readers, signal);
}
