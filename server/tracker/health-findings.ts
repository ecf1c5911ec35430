import { type FailedCheck, failuresText, unhealthyText } from "../model/health.ts";
import type { WhyResponse } from "../model/responses/boots.ts";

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
  return {
    ...answer,
    summary: `${answer.summary}; it ${unhealthyText(unhealthy)}`,
    findings: [...findings, `drained for ${failuresText(unhealthy)}`],
  };
}
