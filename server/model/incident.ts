/** An incident (common/incidents.ts) as the head stores it. */
export type StoredIncident = {
  kind: string;
  message: string;
  count: number;
  atMs: number;
  /** The ID of the agent's batch. Absent if the head observed the incident itself. */
  batch?: string | undefined;
  /** The number of the boot that followed, if the incident ended a boot and the node has come up since. */
  nextBoot?: number | undefined;
};

/** A change to the incidents of one node. `remove` lists IDs. */
export type IncidentChange = { add: readonly StoredIncident[]; remove?: readonly number[] };
