import type { WhyResponse } from "../model/responses/boots.ts";

/** Why a node may have stopped reporting, by what is known about its power. */
export const silenceCauses = {
  unknown: "it is powered off, has crashed, or is disconnected from the network",
  on: "it has crashed or is disconnected from the network",
  off: "it is powered off",
} as const;

export const powerOnAdvice = "power the node on again; it boots automatically";

/** Removes from a diagnosis what the machine's power state rules out, or makes redundant. */
export function narrowedByPower(why: WhyResponse, state: keyof typeof silenceCauses): WhyResponse {
  if (state === "unknown") return why;
  return {
    ...why,
    summary: why.summary.replace(silenceCauses.unknown, silenceCauses[state]),
    tryNext: why.tryNext.filter((advice) => advice !== powerOnAdvice),
  };
}
