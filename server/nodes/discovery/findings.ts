import type { Mac } from "../../base/lib/mac.ts";
import { type FeatureFindings, withFindings } from "../../state/model/findings.ts";
import type { WhyResponse } from "../../state/model/responses/boots.ts";
import { type MatchFacts, matchMachines, type Mismatch, needsConsent } from "./match.ts";

/** Returns what keeps unknown machines from being nodes, going by the last reading of the switches. */
function obstacles(facts: MatchFacts): Mismatch[] {
  const { matches, mismatches } = matchMachines(facts);
  return [
    ...mismatches,
    ...matches.filter(({ isSerial, kind }) => !isSerial || kind !== "first").map(needsConsent),
  ];
}

export const discoveryFindings: FeatureFindings<MatchFacts> = {
  why: (why, { node }, facts) => {
    if ((node.serial ?? node.relayPort) === undefined) return why;
    const found = obstacles(facts).filter((each) => each.node?.id === node.id);
    if (found.length > 0 || node.serial === undefined || node.macs.length > 0)
      return withFindings(
        why,
        found.map(({ message }) => message),
      );
    return withFindings(
      why,
      [`it waits for the machine with the serial number ${node.serial}`],
      ["provision discover"],
    );
  },
};

/** Extends the diagnosis of an unknown machine. */
export function withMatchFindings(why: WhyResponse, mac: Mac | undefined, facts: MatchFacts): WhyResponse {
  const found = obstacles(facts).filter(({ macs }) => mac !== undefined && macs.includes(mac));
  return withFindings(
    why,
    found.map(({ node, message }) =>
      node === undefined ? message : `not accepted as ${node.name}: ${message}`,
    ),
  );
}
