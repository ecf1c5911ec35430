import type { Estimate } from "./estimate.ts";
import type { JobNeeds } from "./request.ts";

/**
 * The cost of one more job on a node, where 1 is its run time on an idle reference core. The parts are added, so the
 * resource that a node is short of dominates.
 */
export type Cost = {
  total: number;
  /** The job's own run time, plus the delay that it causes to the node's other jobs. */
  cpu: number;
  memory: number;
  serving: number;
};

/** The base of the exponential memory cost. With a larger one, the cost rises later and more steeply. */
const memoryBase = 1000;
/** The last tenth of a node's memory costs about as much as two more jobs on its processor. */
const memoryWeight = 4;
/** A node that is half busy with requests ranks below an idle one, but above one with a job on every core. */
const servingWeight = 1.5;
/**
 * A backend of an HTTP service costs this much even while it gets no requests, because a job would slow down those that come. It is
 * passed over for an idle node that is a third slower, and preferred to one that has a job on every processor.
 */
const backendCost = 0.6;
/** Nodes with a free core run a job equally fast, so this small weight prefers the least utilised one. */
const utilisationWeight = 0.05;

/** The marginal cost (Amir et al., An Opportunity Cost Approach for Job Assignment, 2000) of a job on a node. */
export function costOf(node: Estimate, job: JobNeeds, isBackend = false): Cost {
  const cpu = cpuCost(node, job.cores);
  const memory = memoryCost(node, job.memoryMiB);
  const serving = (servingWeight * node.serving) / node.cores + (isBackend ? backendCost : 0);
  return { total: cpu + memory + serving, cpu, memory, serving };
}

function cpuCost(node: Estimate, cores: number): number {
  const before = timePerWork(node, node.runnable);
  const after = timePerWork(node, node.runnable + cores);
  return after + node.runnable * (after - before) + (utilisationWeight * node.runnable) / node.cores;
}

/** Returns the time for one unit of work when `runnable` tasks share the node's cores equally. */
function timePerWork(node: Estimate, runnable: number): number {
  return Math.max(1, runnable / node.cores) / node.speed;
}

function memoryCost(node: Estimate, memoryMiB: number): number {
  const total = Math.max(1, node.memoryTotalMiB);
  const before = 1 - node.memoryFreeMiB / total;
  const after = before + memoryMiB / total;
  return (memoryWeight * (memoryBase ** Math.min(after, 1) - memoryBase ** Math.max(0, before))) / memoryBase;
}
