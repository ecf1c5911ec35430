import { monotonicClock } from "../../base/lib/clock.ts";
import type { Tracker } from "../../netboot/tracker/tracker.ts";
import type { Config } from "../../state/config/config.ts";
import type { Directory } from "../../state/model/directory.ts";
import { SerialReports } from "./serial-reports.ts";
import { Switches } from "./switches.ts";

export type Discovery = ReturnType<typeof createDiscovery>;

export function createDiscovery({
  config,
  directory,
  tracker,
}: {
  config: Config;
  directory: Directory;
  tracker: Tracker;
}) {
  return {
    serialReports: new SerialReports({
      directory,
      machineAt: (mac) => tracker.machineAt(mac),
      clock: monotonicClock,
    }),
    switches: new Switches({
      switches: config.switches,
      isolation: config.isolation,
      isMachine: (mac) => (directory.byMac(mac) ?? tracker.machineAt(mac)) !== undefined,
    }),
  };
}
