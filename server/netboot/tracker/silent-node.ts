import type { WhyResponse } from "../../state/model/responses/boots.ts";

/** The possible reasons why a node stopped reporting, for each power state. */
export const silenceCauses = {
  unknown: "it is powered off, has crashed, or is disconnected from the network",
  on: "it has crashed or is disconnected from the network",
  off: "it is powered off",
} as const;

export const powerOnAdvice = "power the node on again; it boots automatically";

/** Refines a diagnosis with the machine's known power state: removes the causes that no longer apply, and the advice to power it on. */
export function narrowedByPower(why: WhyResponse, state: keyof typeof silenceCauses): WhyResponse {
  if (state === "unknown") return why;
  return {
    ...why,
    summary: why.summary.replace(silenceCauses.unknown, silenceCauses[state]),
    tryNext: why.tryNext.filter((advice) => advice !== powerOnAdvice),
  };
}
