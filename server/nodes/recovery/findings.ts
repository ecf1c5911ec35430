import { formatRoundedDuration } from "../../../common/time.ts";
import { namesText } from "../../state/model/names-text.ts";
import type { ComponentStatus } from "../../state/model/responses/head.ts";
import type { Verdict } from "./decide.ts";
import { type FeatureFindings, withFindings } from "../../state/model/findings.ts";
import type { ClusterNode } from "../../state/model/node.ts";
import type { RecoveryHistory } from "./history.ts";

/** What the head is doing about an absent node. `isOverdue` is true once the node has been away for longer than its silent time. */
export type Standing = {
  name: string;
  verdict: Verdict;
  attempts: number;
  maxAttempts: number;
  error: string | undefined;
  isOverdue: boolean;
};

export function attemptText(action: "on" | "cycle", attempt: string): string {
  return action === "on"
    ? `is off without a command, so the head powers it on (${attempt})`
    : `stays silent, so the head power-cycles it (${attempt})`;
}

export function standingText({ verdict, attempts, maxAttempts, error }: Standing): string {
  const failure = error === undefined ? "" : `; the last attempt failed: ${error}`;
  switch (verdict.kind) {
    case "leave":
      return `the head does not power-cycle it, because ${verdict.reason}`;
    case "hold":
      return `the head holds back a power cycle: ${verdict.reason}`;
    case "give-up":
      return `the head has given up after ${attemptsText(attempts)} to recover it${failure}`;
    case "inspect":
      return "the head is checking whether to power-cycle it";
    case "wait": {
      const next = attempts < maxAttempts ? "considers a power cycle" : "gives up";
      const made = attempts === 0 ? "" : ` (${attempts} of ${attemptsText(maxAttempts)} made)`;
      return `if it stays silent, the head ${next} in ${formatRoundedDuration(verdict.leftMs)}${made}${failure}`;
    }
  }
}

type Deps = {
  recoveryHistory: RecoveryHistory;
  running: () => { powerCycles?: { standingOf: (node: ClusterNode) => Standing | undefined } } | undefined;
};

/** Reports the power cycles of a node. */
export const recoveryFindings: FeatureFindings<Deps> = {
  why: (why, { node }, { recoveryHistory, running }) => {
    const standing = running()?.powerCycles?.standingOf(node);
    if (standing !== undefined) {
      const ending = standing.verdict.kind === "give-up" ? "; the head has given up on it" : "";
      return withFindings({ ...why, summary: why.summary + ending }, [standingText(standing)]);
    }
    const { attempts } = recoveryHistory.of(node);
    if (attempts === undefined || why.phase !== "up") return why;
    const finding = `it was silent, and came back after ${attemptsText(attempts)} by the head to recover it`;
    return withFindings(why, [finding]);
  },
};

/** Describes power cycling for `provision status`. It is degraded while a node will not return without an administrator. */
export function recoveryStatus(
  standings: readonly Standing[],
  counters: { attempts: number; failures: number },
): Pick<ComponentStatus, "state" | "detail" | "counters"> {
  const givenUp = standings.filter(({ verdict }) => verdict.kind === "give-up");
  const held = standings.filter(({ verdict, isOverdue }) => verdict.kind === "hold" && isOverdue);
  const names = (some: readonly Standing[]): string =>
    namesText(
      some.map(({ name }) => name),
      1000,
    );
  const byReason = Map.groupBy(held, ({ verdict }) => ("reason" in verdict ? verdict.reason : ""));
  const findings = [
    ...(givenUp.length === 0 ? [] : [`gave up on ${names(givenUp)}`]),
    ...[...byReason].map(([reason, same]) => `not power-cycling ${names(same)}: ${reason}`),
  ];
  return {
    state: findings.length === 0 ? "running" : "degraded",
    detail: ["power-cycles silent nodes", ...findings].join("; "),
    counters: { ...counters, "nodes.gave-up": givenUp.length, "nodes.held": held.length },
  };
}

function attemptsText(count: number): string {
  return `${count} attempt${count === 1 ? "" : "s"}`;
}
