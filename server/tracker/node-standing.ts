import type { BondReport, Load } from "../../common/contract.ts";
import type { HeardJobs } from "../model/job-rules.ts";
import { newStanding, type Standing } from "./standing.ts";

/** A node's place, and what it said of itself last. */
export type NodeStanding = Standing & {
  lastHeartbeatMs: number | undefined;
  load: Load | undefined;
  /** As reported last in this boot. */
  bonds: readonly BondReport[] | undefined;
  /** Described ports that it has not, as reported last. */
  missingPorts: readonly string[];
  /** Its jobs, as reported last. */
  jobs: HeardJobs | undefined;
};

export function newNodeStanding(phaseSinceMs: number): NodeStanding {
  return {
    ...newStanding(phaseSinceMs),
    lastHeartbeatMs: undefined,
    load: undefined,
    bonds: undefined,
    missingPorts: [],
    jobs: undefined,
  };
}
