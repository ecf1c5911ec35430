import { systemClock as clock } from "../../base/lib/clock.ts";
import type { Log } from "../../base/lib/log.ts";
import { IncidentStore } from "../../state/store/incident-store.ts";
import { CrashWatch } from "./crashes.ts";
import { IncidentLog } from "./incidents.ts";
import { RefusalLog } from "./refusal-log.ts";
import { StorageWatch } from "./storage-watch.ts";
import { Tracker, type TrackerDeps } from "./tracker.ts";
import type { Stores } from "../../state/store/stores.ts";

type Deps = Stores & Pick<TrackerDeps, "directory" | "onOffered"> & { log: Log; retryLog: Log };

/** The tracker, and the objects that record events in it. */
export type Tracking = ReturnType<typeof createTracking>;

export function createTracking(deps: Deps) {
  const { database, bootStore, directory, log, retryLog } = deps;
  const tracker = new Tracker({ ...deps, store: bootStore, clock, log: retryLog });
  const recording = { record: tracker.record, subjectOf: tracker.subjectOf.bind(tracker), clock, log };
  const clocks = { clock, elapsedMs: () => performance.now() };
  const incidents = new IncidentLog({ store: new IncidentStore(database), tracker, ...clocks });
  const storedMilestone = bootStore.lastMilestone.bind(bootStore);
  return {
    tracker,
    storage: new StorageWatch({ nodeTables: deps.nodeTables, ...recording }),
    refusals: new RefusalLog(recording),
    incidents,
    crashes: new CrashWatch({ directory, tracker, incidents, storedMilestone, ...clocks, log: retryLog }),
  };
}
