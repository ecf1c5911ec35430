import type { Hardware } from "../../common/contract.ts";
import type { Clock } from "../lib/clock.ts";
import type { Log } from "../lib/log.ts";
import type { Boot, NodeState, TrackerBatch } from "../model/boot-record.ts";
import type { Directory } from "../model/directory.ts";
import type { DiscoveredMachine } from "../model/node.ts";
import type { StrangerLimits } from "./strangers.ts";

/** What the tracker needs of the database. */
export type TrackerStore = {
  load: () => Promise<{
    /** With the boot each node is in. */
    states: { state: NodeState; boot: Boot | undefined }[];
    /** With the last boot of each, in the order last seen. */
    discovered: { machine: DiscoveredMachine; boot: Boot | undefined }[];
    lastBootId: number;
    lastSequence: number;
  }>;
  save: (batch: TrackerBatch) => Promise<void>;
  hardwareOf: (nodeIds: readonly number[]) => Promise<Map<number, Hardware>>;
};

export type TrackerParts = {
  directory: Directory;
  store: TrackerStore;
  clock: Clock;
  log: Log;
  strangerLimits?: StrangerLimits;
};
