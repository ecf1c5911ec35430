import { setImmediate as nextIteration } from "node:timers/promises";
import { isWaiting } from "./job-state.ts";
import { type Filter, neededByPipes } from "./pipelines.ts";
import {
  allPids,
  ancestorsOf,
  firstChildOf,
  hostedGroupOf,
  isAlive,
  namesDescriptors,
  type PipeEnds,
  pipesOf,
  type Process,
  readProcess,
} from "./processes.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** The job inside which another was submitted. `top` is its highest process above that one. */
type Parent = { key: SubmittedJob | string; top: Process };

type Relations = PipeEnds & { ancestors: readonly number[]; session: number; parent: Parent | undefined };

/** The least intervals between two checks, and between two searches for filters. */
const intervalMs = { check: 5, search: 500 };

/** Each interval is also this many times the work's CPU time, which limits the share of the processor. */
const restFactor = 20;

const processesPerStep = 64;

/**
 * Prevents deadlocks between running jobs and waiting ones, by marking the waiting jobs that running ones need:
 * one nested job at a time for each running job, and the other jobs of a pipeline that has begun to run.
 */
export class DeadlockGuard {
  readonly #jobs: () => SubmittedJob[];
  readonly #relations = new WeakMap<SubmittedJob, Relations | undefined>();
  #filters: readonly Filter[] = [];
  #isScheduled = false;
  #isSearching = false;
  #restMs = intervalMs.check;

  /** `jobs` returns the jobs that wait or run, oldest first. */
  constructor(jobs: () => SubmittedJob[]) {
    this.#jobs = jobs;
  }

  /** Must be called when a job begins to wait, and when one starts or ends while others wait. */
  changed(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setTimeout(() => this.#check(), this.#restMs).unref();
  }

  #check(): void {
    this.#isScheduled = false;
    const all = this.#jobs();
    if (!all.some(isStalled)) return;
    const atHome = new Map(
      all.flatMap((job) => (job.state.is === "here" ? [[job.origin.process?.pid, job] as const] : [])),
    );
    const jobs = all.flatMap((job) => {
      if (!this.#relations.has(job)) this.#relations.set(job, relationsOf(job, atHome));
      const relations = this.#relations.get(job);
      return relations === undefined ? [] : [{ job, relations }];
    });
    const beganMs = cpuMs();
    lendSlots(jobs);
    if (jobs.some(({ job, relations }) => isActive(job) && hasPipes(relations))) {
      const piped = jobs.map(({ job, relations }) => ({ ...relations, job, isRunning: isActive(job) }));
      for (const { job } of neededByPipes(piped, this.#filters)) job.ticket.markNeeded();
      if (!this.#isSearching) void this.#searchFilters();
    }
    this.#restMs = Math.max(intervalMs.check, restFactor * (cpuMs() - beganMs));
  }

  /** Reads the pipes of the other processes in the sessions of running jobs. The check that follows starts the next search. */
  async #searchFilters(): Promise<void> {
    this.#isSearching = true;
    const jobs = this.#jobs();
    const jobPids = new Set(jobs.flatMap(({ origin }) => [origin.pid, firstChildOf(origin.pid)]));
    const sessions = new Set(jobs.map((job) => this.#relations.get(job)?.session));
    const pids = allPids().filter((pid) => !jobPids.has(pid));
    const filters: Filter[] = [];
    let spentMs = 0;
    for (let first = 0; first < pids.length; first += processesPerStep) {
      await nextIteration();
      const beganMs = cpuMs();
      for (const pid of pids.slice(first, first + processesPerStep)) {
        const ends = sessions.has(readProcess(pid)?.session ?? -1) ? pipesOf(pid) : undefined;
        if (ends !== undefined && hasPipes(ends))
          filters.push({ ...ends, pid, joins: namesDescriptors(pid) });
      }
      spentMs += cpuMs() - beganMs;
    }
    this.#filters = filters;
    this.changed();
    const rested = (): void => {
      this.#isSearching = false;
      this.changed();
    };
    setTimeout(rested, Math.max(intervalMs.search, restFactor * spentMs)).unref();
  }
}

/** Elapsed time would include the turns of other processes, and make the agent slowest to react when the machine is full. */
function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

function isStalled(job: SubmittedJob): boolean {
  return isWaiting(job.state) && !job.ticket.isNeeded;
}

function isActive(job: SubmittedJob): boolean {
  return !isStalled(job);
}

function hasPipes({ reads, writes }: PipeEnds): boolean {
  return reads.length + writes.length > 0;
}

/** Lends the slot of each running job to the oldest of its nested jobs, unless one of them runs already. */
function lendSlots(jobs: readonly { job: SubmittedJob; relations: Relations }[]): void {
  // A detached job can outlive its parent, which then waits for nothing, and whose control group is used for another job.
  const nested = jobs.flatMap(({ job, relations: { parent } }) =>
    parent !== undefined && (job.origin.kind !== "detached" || isAlive(parent.top))
      ? { job, key: parent.key }
      : [],
  );
  for (const family of Map.groupBy(nested, ({ key }) => key).values())
    if (family.every(({ job }) => isStalled(job))) family[0]?.job.ticket.markNeeded();
}

function relationsOf(
  job: SubmittedJob,
  atHome: ReadonlyMap<number | undefined, SubmittedJob>,
): Relations | undefined {
  const known = job.origin.process;
  const process = known && readProcess(known.pid);
  if (process === undefined || process.start !== known?.start) return undefined;
  const ancestors = ancestorsOf(process);
  return {
    ...(job.origin.kind === "detached" ? { reads: [], writes: [] } : pipesOfJob(process.pid)),
    ancestors: ancestors.map(({ pid }) => pid),
    session: process.session,
    parent: parentOf(job, [process, ...ancestors], atHome),
  };
}

/** At home, mexec closes its pipes once its child has them. */
function pipesOfJob(pid: number): PipeEnds {
  const own = pipesOf(pid);
  const child = firstChildOf(pid);
  return child === undefined ? own : pipesOf(child);
}

/** Uses only what the kernel knows, because a job may clear its environment. `lineage` begins with the job's own process. */
function parentOf(
  job: SubmittedJob,
  lineage: readonly Process[],
  atHome: ReadonlyMap<number | undefined, SubmittedJob>,
): Parent | undefined {
  for (const { pid } of lineage) {
    const key = atHome.get(pid);
    if (key?.origin.process !== undefined && key.origin.number < job.origin.number)
      return { key, top: key.origin.process };
  }
  return job.origin.hostedIn ?? (lineage[0] && hostedParentOf(lineage[0]));
}

/** Returns the job of mexecd in whose control group a process runs. */
export function hostedParentOf(process: Process): { key: string; top: Process } | undefined {
  const key = hostedGroupOf(process.pid);
  const top = key && [process, ...ancestorsOf(process)].findLast(({ pid }) => hostedGroupOf(pid) === key);
  return key && top ? { key, top } : undefined;
}
