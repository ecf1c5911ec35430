import type { NodeUpdates } from "../../state/model/node-updates.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";
import { withFindings } from "../../state/model/findings.ts";

/** Adds the state of a running node's updates to its diagnosis. */
export function withUpdateFindings(answer: WhyResponse, updates: NodeUpdates | undefined): WhyResponse {
  if (updates === undefined) return answer;
  const { behind, rebootFor, errors } = updates;
  const needsReboot = rebootFor.length > 0 && answer.phase === "up";
  const summary = answer.summary + (errors.length === 0 ? "" : "; the head cannot update it completely");
  const findings = [
    ...(behind ? ["the node has not applied the latest update of its files and accounts"] : []),
    ...(needsReboot ? [`a reboot is needed to apply changes to: ${rebootFor.join(", ")}`] : []),
  ];
  const tryNext = needsReboot ? [`provision reboot ${answer.subject}`] : [];
  return withFindings({ ...answer, summary }, findings, tryNext);
}
