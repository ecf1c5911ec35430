// These rules concern the nodes that may be running behind a failed switch, or may have lost their power.
import { crowdDoubt, type Facts, networkDoubt, type PowerCycleRefusal, type Verdict } from "./decide.ts";
import { togetherMs } from "./records.ts";
import { stallMs } from "./stalled-boots.ts";

/** An observation holds what the head has found out about an absent node. */
export type Observation = {
  verdict?: Verdict;
  /** The refusal from the latest probe or inspection. */
  found?: PowerCycleRefusal | undefined;
  /** The result of the latest probe. */
  responds?: boolean;
};

/** Returns true for the verdicts on a node that the head or an administrator may still have to start. */
export function needsProbe(verdict: Verdict | undefined): boolean {
  if (verdict?.kind === "hold") return verdict.isDoubt === true;
  return verdict?.kind === "wait" || verdict?.kind === "queued";
}

/** Returns true if the time of the last reset could end the doubt. After an orderly shutdown, a reset says nothing. */
export function needsResetTime(facts: Facts, { verdict }: Observation): boolean {
  return !facts.absence.isStalled && needsProbe(verdict) && isSilent(facts) && isInDoubt(facts);
}

/** Returns true if the node is silent, and the head will not start it, or not soon. */
export function needsStart(facts: Facts, { verdict, found, responds }: Observation): boolean {
  if (responds !== false || !isSilent(facts)) return false;
  if (facts.wasReset && verdict?.kind === "give-up") return true;
  if (!needsProbe(verdict) || found?.kind === "leave") return false;
  // A node that the head has cycled is silent during its self-test.
  if (verdict?.kind === "wait" && facts.attempts > 0) return false;
  return facts.wasReset || isInDoubt(facts);
}

function isSilent({ unheardMs, policy }: Facts): boolean {
  return unheardMs >= Math.min(togetherMs, stallMs(policy));
}

/** Unlike `networkDoubt`, this ignores that another node has been up for only a short time, because that ends by itself. */
function isInDoubt(facts: Facts): boolean {
  const witnessedMs = facts.witnessedMs > 0 ? Infinity : 0;
  return (crowdDoubt(facts) ?? networkDoubt({ ...facts, witnessedMs })) !== undefined;
}
