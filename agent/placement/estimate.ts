import { type KnownLoad, runnableSmoothingMs } from "../../common/contract.ts";
import type { JobNeeds } from "./request.ts";

/**
 * The fields of a load entry that placement uses. Available memory excludes what running jobs have reserved but not yet
 * used.
 */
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
  /** Absent while the job is running. */
  endedAtMs?: number;
};

/** The estimated current state of a node. */
export type Estimate = {
  /** The number of runnable tasks. */
  runnable: number;
  cores: number;
  /** The speed of one core, relative to the reference core. */
  speed: number;
  memoryTotalMiB: number;
  memoryFreeMiB: number;
  /** The number of cores that are busy serving requests from other machines. */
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

/**
 * Merges ended jobs into one with the same effect on all later load measurements, because a build has thousands of
 * them.
 */
export function traceOf(ended: readonly PlacedJob[]): PlacedJob {
  const lastMs = Math.max(...ended.map(({ endedAtMs = -Infinity }) => endedAtMs));
  const cores = ended.reduce((sum, job) => sum + job.cores * shareReported(job, lastMs), 0);
  return { cores, memoryMiB: 0, startedAtMs: -Infinity, endedAtMs: lastMs };
}

/**
 * Returns the memory that is never reserved. It is left for the system, the page cache and jobs that exceed their
 * estimate.
 */
export function headroomMiB(memoryTotalMiB: number): number {
  return Math.max(64, Math.round(memoryTotalMiB / 16));
}

export function fits(estimate: Estimate, needs: JobNeeds): boolean {
  return needs.memoryMiB <= Math.max(0, estimate.memoryFreeMiB - headroomMiB(estimate.memoryTotalMiB));
}

/**
 * Returns true if a node is short of memory despite its free amount: it swaps, or tasks stall on memory 20% of the
 * time.
 */
export function strained(load: Pick<NodeLoad, "swapping" | "psiMemory">): boolean {
  return load.swapping || load.psiMemory >= 20;
}

/**
 * Returns the share of a job, from 0 to 1, that the reported load includes. That load is an exponential moving average.
 */
function shareReported({ startedAtMs, endedAtMs = Infinity }: PlacedJob, measuredAtMs: number): number {
  const before = (atMs: number): number =>
    atMs >= measuredAtMs ? 1 : Math.exp((atMs - measuredAtMs) / runnableSmoothingMs);
  return before(endedAtMs) - before(startedAtMs);
}
