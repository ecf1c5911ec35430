import {
  type BondReport,
  type Load,
  type NodeProblem,
  type NodeReport,
  problemLimits,
} from "../../../common/contract.ts";
import type { ClockStep } from "../../base/lib/clock.ts";
import type { BootFacts } from "../../state/model/boot-record.ts";
import type { HeardJobs } from "../../state/model/job-rules.ts";
import { type BootState, newBootState } from "./boot-state.ts";
import type { BootWait } from "./node-findings.ts";

/** A node's boot state and its latest report. */
export type NodeBootState = BootState &
  BootFacts & {
    lastHeartbeatMs: number | undefined;
    /** The time of the latest heartbeat that was queued for the database. */
    savedHeartbeatMs: number;
    /** The latest report, and the ID of its boot. It is outdated if it has only the load, or if the job rules have changed since. */
    latest:
      | { report: NodeReport; bootId: number | undefined; isOutdated: boolean; hasOnlyLoad?: true }
      | undefined;
    wait: BootWait | undefined;
  };

/** What a node has reported. The three lists are empty unless the node is up. */
export type NodeStatus = {
  /** The last known load, which may be from an earlier boot. */
  load: Load | undefined;
  bonds: readonly BondReport[];
  /** The configured interfaces for which the node has no NIC. */
  missingPorts: readonly string[];
  problems: readonly NodeProblem[];
  /** The job data in the node's latest report. Undefined if the node's job rules have changed since that report. */
  jobs: HeardJobs | undefined;
  /** What the node last reported that it is waiting for in the current boot. */
  wait: BootWait | undefined;
};

export function newNodeBootState(phaseSinceMs: number): NodeBootState {
  return {
    ...newBootState(phaseSinceMs),
    lastHeartbeatMs: undefined,
    savedHeartbeatMs: 0,
    latest: undefined,
    wait: undefined,
    firmware: undefined,
    image: undefined,
  };
}

/** Converts a node's times after a step of the clock. Returns true if one of those that are stored has changed. */
export function moveNodeTimes(state: NodeBootState, move: ClockStep["move"]): boolean {
  const { phaseSinceMs, lastHeartbeatMs, wait } = state;
  state.phaseSinceMs = move(phaseSinceMs);
  if (lastHeartbeatMs !== undefined) state.lastHeartbeatMs = move(lastHeartbeatMs);
  if (wait !== undefined) state.wait = { ...wait, atMs: move(wait.atMs) };
  return state.phaseSinceMs !== phaseSinceMs || state.lastHeartbeatMs !== lastHeartbeatMs;
}

/** Returns the latest report, unless another boot has started since. */
export function reportOfBoot({ latest, boot }: NodeBootState): NodeReport | undefined {
  return latest?.bootId === boot?.id ? latest?.report : undefined;
}

/** `found` are the problems that the head has found on the node. */
export function nodeStatus(state: NodeBootState | undefined, found?: readonly NodeProblem[]): NodeStatus {
  const latest = state?.latest;
  const current = state?.phase === "up" ? reportOfBoot(state) : undefined;
  const reported = current?.problems ?? [];
  return {
    load: latest?.report.load,
    bonds: current?.bonds ?? [],
    missingPorts: current?.missingPorts ?? [],
    problems: current && found ? [...found, ...reported].slice(0, problemLimits.count) : reported,
    jobs: latest?.isOutdated === false ? latest.report : undefined,
    wait: state?.wait,
  };
}
