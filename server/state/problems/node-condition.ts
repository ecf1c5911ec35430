import type { NodeUpdates } from "../model/node-updates.ts";
import type { OpenProblem } from "./open-problem.ts";
import { type Phase, stepIndex } from "../model/phase.ts";

/** The states that the dashboard shows in different colours, the most urgent first. */
export const rackStates = ["failed", "degraded", "booting", "drained", "up", "local", "off"] as const;

export type RackState = (typeof rackStates)[number];

/** A summary of a node's health. */
export type Condition = {
  state: RackState;
  /** A more specific name than `state`, such as `lost` or `kernel`. */
  label: string;
  problems: readonly OpenProblem[];
  /** A pending reboot or update is no problem, and leaves the node `up`. The texts are not specific to the node, so they can be grouped. */
  reminders: readonly string[];
};

type Facts = {
  phase: Phase;
  problems: readonly OpenProblem[];
  updates: NodeUpdates | undefined;
  /** Set if the node is drained, about to reboot, or out of service for a failed health check. */
  restriction: "drained" | "rebooting" | "unhealthy" | undefined;
};

export function conditionOf(facts: Facts): Condition {
  const { phase, problems, updates } = facts;
  const { behind = false, rebootFor = [] } = (phase === "up" && updates) || {};
  const reminders = [
    ...(behind ? ["behind: the latest files and accounts are not applied"] : []),
    ...(rebootFor.length === 0 ? [] : [`reboot needed to apply: ${rebootFor.join(", ")}`]),
  ];
  return { ...stateOf(facts), problems, reminders };
}

function stateOf({ phase, problems, restriction }: Facts): Pick<Condition, "state" | "label"> {
  const failure = problems.find(({ kind }) => kind === "lost" || kind === "boot" || kind === "not-returned");
  if (failure !== undefined) return { state: failure.isPlanned ? "off" : "failed", label: failure.subject };
  if (phase === "local") return { state: "local", label: "local disk" };
  if (phase === "once") return { state: "local", label: "one-time boot" };
  if (stepIndex(phase) < 0) return { state: "off", label: phase };
  if (phase !== "up") return { state: "booting", label: phase };
  if (restriction === "unhealthy") return { state: "degraded", label: restriction };
  if (problems.some(({ isPlanned }) => !isPlanned)) return { state: "degraded", label: "degraded" };
  return { state: restriction === undefined ? "up" : "drained", label: restriction ?? "up" };
}
