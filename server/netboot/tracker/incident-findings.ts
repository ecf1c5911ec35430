import { incidentText } from "../../../common/incidents.ts";
import { formatRoundedDuration } from "../../../common/time.ts";
import { isUnconfirmedCrash, type StoredIncident } from "../../state/model/incident.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";
import { silenceCauses } from "./silent-node.ts";
import { withFindings } from "../../state/model/findings.ts";

/** Older incidents are left out of the findings, unless one ended the previous boot. The field `incidents` has all. */
const shownForMs = 7 * 24 * 3_600_000;

/** Adds a node's incidents to the diagnosis of its boot `bootId`, newest first. The summary names the crash that explains the node's state. */
export function withIncidentFindings(
  answer: WhyResponse,
  stored: readonly StoredIncident[],
  { bootId, nowMs }: { bootId: number | undefined; nowMs: number },
): WhyResponse {
  if (stored.length === 0) return answer;
  const newest = stored.toReversed();
  const crash = newest.find(
    (each) => isUnconfirmedCrash(each) || (bootId !== undefined && each.nextBoot === bootId),
  );
  const shown = newest.filter((each) => each === crash || nowMs - each.atMs < shownForMs);
  const lines = shown.map(
    (each) => `${formatRoundedDuration(Math.max(0, nowMs - each.atMs))} ago, ${incidentText(each)}`,
  );
  // A problem of a disk has its own remedy.
  const isExplained = answer.problems?.some(({ kind }) => ["disk-lost", "disk", "filesystem"].includes(kind));
  const hasHardwareError = shown.some(({ kind }) => (kind === "disk" && !isExplained) || kind === "hardware");
  const logs = `provision logs ${answer.subject}    (shows the kernel's other messages about the error)`;
  return {
    ...withFindings(answer, lines, hasHardwareError ? [logs] : []),
    summary: crash === undefined ? answer.summary : summaryWith(answer, crash),
    incidents: newest.map(({ kind, message, count, atMs }) => ({ kind, message, count, atMs })),
  };
}

function summaryWith({ summary, phase }: WhyResponse, crash: StoredIncident): string {
  const text = incidentText(crash);
  if (phase === "lost" && isUnconfirmedCrash(crash)) {
    const guess = [silenceCauses.unknown, silenceCauses.on].find((cause) => summary.includes(cause));
    return guess === undefined ? `${summary}; ${text}` : summary.replace(guess, () => text);
  }
  // A node that has gone silent or shut down since has another reason for its state.
  if (crash.nextBoot !== undefined && (phase === "lost" || phase === "down")) return summary;
  return crash.kind === "reset"
    ? `${summary}; the previous boot ended without a shutdown`
    : `${summary}; the previous boot ended in a ${text}`;
}
