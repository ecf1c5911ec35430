import { problemText } from "../../../common/contract.ts";
import { type FailedCheck, failuresText, unhealthyText } from "../../state/model/health.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";

/** Adds to a diagnosis what the node's failed health checks mean for its work. `alarms` are those that fail on most nodes. */
export function withHealthFindings(
  answer: WhyResponse,
  unhealthy: readonly FailedCheck[] | undefined,
  alarms: readonly string[],
): WhyResponse {
  const findings = [
    ...answer.findings,
    ...alarms.map((check) => `the health check ${check} fails on most nodes, so it drains none`),
  ];
  if (unhealthy === undefined) return { ...answer, findings };
  // The line about the drain replaces the problems that have the same text.
  const repeated = new Set(
    unhealthy.map(({ check, message }) => problemText({ kind: "check", subject: check, message })),
  );
  return {
    ...answer,
    summary: `${answer.summary}; it ${unhealthyText(unhealthy)}`,
    findings: [...findings.filter((line) => !repeated.has(line)), `drained for ${failuresText(unhealthy)}`],
  };
}
