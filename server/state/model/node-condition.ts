import type { NodeProblem } from "../../../common/contract.ts";
import { formatRoundedDuration } from "../../../common/time.ts";
import type { NodeUpdates } from "./node-updates.ts";
import { type Phase, stepIndex } from "./phase.ts";

/** The states that the dashboard shows in different colours, the most urgent first. */
export const rackStates = ["failed", "degraded", "booting", "drained", "up", "local", "off"] as const;

export type RackState = (typeof rackStates)[number];

/** Something that is wrong. Its text may change while it lasts, but its key does not. */
export type KeyedProblem = {
  key: string;
  text: string;
  /** The health check that finds it. */
  check?: string | undefined;
  cause?: NodeProblem["cause"];
  /** This rises when the problem gets worse, as when an array loses another disk. */
  severity?: number;
};

/** A summary of a node's health. */
export type Condition = {
  state: RackState;
  /** A more specific name than `state`, such as `lost` or `kernel`. */
  label: string;
  /** The issues that need an administrator's attention. A pending reboot or update is an issue, but leaves the node `up`. */
  issues: readonly string[];
};

export type ConditionFacts = {
  phase: Phase;
  /** Problems that a running node reports about its links, disks, mounts and units. */
  problems: readonly string[];
  updates: NodeUpdates | undefined;
  /** Set if the node is drained, about to reboot, or out of service for a failed health check. */
  restriction: "drained" | "rebooting" | "unhealthy" | undefined;
  /** The reason why the head refused a step of the current boot. */
  refusal: string | undefined;
  /** The time limit of the current boot step. Set only if the node has been silent for longer than that. */
  stalledAfterMs: number | undefined;
};

/** Summarizes a node's health. The issue texts contain nothing specific to the node, so that equal issues can be grouped. */
export function conditionOf(facts: ConditionFacts): Condition {
  const { phase, problems, updates, restriction } = facts;
  if (phase === "lost") return failed(phase, "no heartbeat: powered off, crashed or disconnected");
  if (phase === "failed" && facts.refusal !== undefined) return bootCondition(facts);
  if (phase === "failed") return failed(phase, "failed to mount the root file system");
  if (phase === "local") return { state: "local", label: "local disk", issues: [] };
  if (phase === "once") return { state: "local", label: "one-time boot", issues: [] };
  if (stepIndex(phase) < 0) return { state: "off", label: phase, issues: [] };
  if (phase !== "up") return bootCondition(facts);
  const { errors = [], behind = false, rebootFor = [] } = updates ?? {};
  const issues = [
    ...problems,
    ...errors,
    ...(behind ? ["behind: the latest files and accounts are not applied"] : []),
    ...(rebootFor.length === 0 ? [] : [`reboot needed to apply: ${rebootFor.join(", ")}`]),
  ];
  if (restriction === "unhealthy") return { state: "degraded", label: restriction, issues };
  if (problems.length + errors.length > 0) return { state: "degraded", label: "degraded", issues };
  return { state: restriction === undefined ? "up" : "drained", label: restriction ?? "up", issues };
}

function bootCondition({ phase, refusal, stalledAfterMs }: ConditionFacts): Condition {
  if (refusal !== undefined) return failed("refused", `cannot boot: ${refusal}`);
  if (stalledAfterMs === undefined) return { state: "booting", label: phase, issues: [] };
  const limit = formatRoundedDuration(stalledAfterMs);
  return failed("stalled", `no progress for more than ${limit} after boot step "${phase}"`);
}

function failed(label: string, issue: string): Condition {
  return { state: "failed", label, issues: [issue] };
}
