import { incidentText } from "../../common/incidents.ts";
import { formatRoundedDuration } from "../../common/time.ts";
import type { StoredIncident } from "../model/incident.ts";
import type { WhyResponse } from "../model/responses/boots.ts";

/** Adds a node's incidents to the diagnosis of its boot, newest first. */
export function withIncidentFindings(
  answer: WhyResponse,
  incidents: readonly StoredIncident[],
  nowMs: number,
): WhyResponse {
  const lines = incidents
    .toReversed()
    .map((each) => `${formatRoundedDuration(Math.max(0, nowMs - each.atMs))} ago, ${incidentText(each)}`);
  return { ...answer, findings: [...answer.findings, ...lines] };
}
