import { type Check, warn } from "../../state/model/check.ts";
import type { StatusResponse } from "../../state/model/responses/head.ts";

/** Warns of the problems of HTTP services, which are those without nodes. */
export function serviceChecks({ status }: { status?: StatusResponse }): Check[] {
  const problems = (status?.problems ?? []).filter(({ nodes }) => nodes.length === 0);
  return problems.map(({ text }) => warn("HTTP service", text, "provision list-services"));
}
