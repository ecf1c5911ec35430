import type { Estimate } from "./estimate.ts";
import type { JobNeeds } from "./request.ts";

/**
 * What one more job costs on a node, in units of the time that it would take on an idle reference processor. Parts add up: a node is
 * dear by what it is short of.
 */
export type Cost = {
  total: number;
  /** The job's own time and what it adds to the time of those that run there. */
  cpu: number;
  memory: number;
  serving: number;
};

/** The larger the base, the later and the more steeply memory becomes dear. */
const memoryBase = 1000;
/** The last tenth of a node's memory costs about as much as two more jobs on its processor. */
const memoryWeight = 4;
/** A node half busy with requests is passed over for one that is idle, not for one that has a job on every processor. */
const servingWeight = 1.5;
/**
 * A backend of an HTTP service costs this much even while it gets no requests, because a job would slow down those that come. It is
 * passed over for an idle node that is a third slower, and preferred to one that has a job on every processor.
 */
const backendCost = 0.6;
/** Idle nodes are alike in time; among them the one with most room is taken. */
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

/** With so many that want a processor, each gets its share. */
function timePerWork(node: Estimate, runnable: number): number {
  return Math.max(1, runnable / node.cores) / node.speed;
}

function memoryCost(node: Estimate, memoryMiB: number): number {
  const total = Math.max(1, node.memoryTotalMiB);
  const before = 1 - node.memoryFreeMiB / total;
  const after = before + memoryMiB / total;
  return (memoryWeight * (memoryBase ** Math.min(after, 1) - memoryBase ** Math.max(0, before))) / memoryBase;
}
