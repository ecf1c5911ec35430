import { type KnownLoad, runnableSmoothingMs } from "../../common/contract.ts";
import type { JobNeeds } from "./request.ts";

/** The part of a load entry that placement looks at. What is available is less what jobs that run have been promised and not yet taken. */
export type NodeLoad = Pick<
  KnownLoad,
  | "ageMs"
  | "runnable"
  | "cores"
  | "speed"
  | "memoryTotalMiB"
  | "memoryAvailableMiB"
  | "psiMemory"
  | "swapping"
  | "jobsGuest"
  | "servingLoad"
  | "blocked"
  | "draining"
  | "leaving"
>;

/** A placed job, timed by the clock of the member that tracks it. */
export type PlacedJob = {
  cores: number;
  memoryMiB: number;
  startedAtMs: number;
  /** Absent while it runs. */
  endedAtMs?: number;
};

/** What a node is taken to be like at this moment. */
export type Estimate = {
  /** Jobs that want a processor. */
  runnable: number;
  cores: number;
  /** 1: the reference. */
  speed: number;
  memoryTotalMiB: number;
  memoryFreeMiB: number;
  /** Processors busy with serving others' requests. */
  serving: number;
  jobsGuest: number;
};

/**
 * Corrects a reported load for the jobs that this member placed on the node: those started since the measurement
 * are not in it yet, and those that have ended still are. This makes placement independent of the age of gossip,
 * and keeps a submitter from sending all its jobs to the node that was idle a moment ago.
 */
export function estimateOf(load: NodeLoad, jobs: Iterable<PlacedJob>, nowMs: number): Estimate {
  const measuredAtMs = nowMs - load.ageMs;
  let measured = load.runnable / 100;
  let unreported = 0;
  let memoryFreeMiB = load.memoryAvailableMiB;
  let jobsGuest = load.jobsGuest;
  for (const job of jobs) {
    const counted = job.cores * shareReported(job, measuredAtMs);
    if (job.endedAtMs === undefined) {
      unreported += job.cores - counted;
      if (job.startedAtMs > measuredAtMs) {
        memoryFreeMiB -= job.memoryMiB;
        jobsGuest += 1;
      }
    } else {
      measured -= counted;
      if (job.endedAtMs > measuredAtMs && job.startedAtMs <= measuredAtMs) jobsGuest -= 1;
    }
  }
  return {
    // A job that only slept was never in the measured load, and its end must not cancel a job that has just started.
    runnable: Math.max(0, measured) + unreported,
    cores: Math.max(1, load.cores),
    speed: load.speed > 0 ? load.speed / 100 : 1,
    memoryTotalMiB: load.memoryTotalMiB,
    memoryFreeMiB: Math.max(0, memoryFreeMiB),
    serving: load.servingLoad / 100,
    jobsGuest: Math.max(0, jobsGuest),
  };
}

/** One job that is in every run queue measured from now on as much as all of these together, which have ended: a build has thousands. */
export function traceOf(ended: readonly PlacedJob[]): PlacedJob {
  const lastMs = Math.max(...ended.map(({ endedAtMs = -Infinity }) => endedAtMs));
  const cores = ended.reduce((sum, job) => sum + job.cores * shareReported(job, lastMs), 0);
  return { cores, memoryMiB: 0, startedAtMs: -Infinity, endedAtMs: lastMs };
}

/** Memory that is never given away: for the system, its page cache and what jobs take beyond their word. */
export function headroomMiB(memoryTotalMiB: number): number {
  return Math.max(64, Math.round(memoryTotalMiB / 16));
}

export function fits(estimate: Estimate, needs: JobNeeds): boolean {
  return needs.memoryMiB <= Math.max(0, estimate.memoryFreeMiB - headroomMiB(estimate.memoryTotalMiB));
}

/** Short of memory whatever is said to be free: it swaps, or its jobs wait for memory a fifth of their time. */
export function strained(load: Pick<NodeLoad, "swapping" | "psiMemory">): boolean {
  return load.swapping || load.psiMemory >= 20;
}

/** How much of the job is in the run queue that was reported, 0 to 1: as much as the moments count in which it ran. */
function shareReported({ startedAtMs, endedAtMs = Infinity }: PlacedJob, measuredAtMs: number): number {
  const before = (atMs: number): number =>
    atMs >= measuredAtMs ? 1 : Math.exp((atMs - measuredAtMs) / runnableSmoothingMs);
  return before(endedAtMs) - before(startedAtMs);
}
