import type { Job } from "./plan.ts";

export type Counts = { passed: number; failed: number; skipped: number };

export type Outcome = Counts & {
  job: Job;
  startMs: number;
  endMs: number;
  output: string;
  /** Set for a second try: the lines that say why the first one failed. */
  firstFailure?: readonly string[];
  /** Set for a job that has neither passed nor failed, because it has not run to its end. */
  skipReason?: string;
};

/** The time is comparable between runs, and does not jump within one. */
export const nowMs = (): number => performance.timeOrigin + performance.now();

export type Scheduling = {
  cores: number;
  run: (job: Job) => Promise<Outcome>;
  onOutcome: (outcome: Outcome) => void;
  /** Once aborted, no further job starts. */
  signal: AbortSignal;
  /** Resolves when the processor has had time to spare for a while. Without it, only the jobs' `cores` count. */
  untilIdle?: () => Promise<void>;
};

/** Jobs that wait now may all be busy a moment later, and their time limits leave room for no more than this. */
const overbooking = 1.5;

const coresOf = (jobs: readonly Job[]): number => jobs.reduce((sum, { cores }) => sum + cores, 0);

/** Boots get no more than the real cores, because a lab that is idle while it is set up keeps them busy for many minutes afterwards. */
function fitsWhileIdle(job: Job, running: readonly Job[], cores: number): boolean {
  const all = [...running, job];
  const boots = all.filter(({ step }) => step === "boots");
  return coresOf(all) <= cores * overbooking && (job.step !== "boots" || coresOf(boots) <= cores);
}

/** Returns true if a job fits now, and the waiting one can still start as soon as the jobs of its own size have ended. */
function mayOvertake(job: Job, waiting: Job, running: readonly Job[], cores: number): boolean {
  const smaller = running.filter((each) => each.cores < waiting.cores);
  return coresOf([...running, job]) <= cores && coresOf([...smaller, job, waiting]) <= cores;
}

/**
 * Runs the jobs in order, as many at once as the cores allow. A job whose prerequisites are still running is passed
 * over; one whose prerequisite failed fails without running. A job that needs more cores than there are runs alone.
 * Smaller jobs use the cores that are left while a larger one waits. Each time the processor is idle, one job starts beyond the number of cores.
 */
export async function runJobs(jobs: readonly Job[], scheduling: Scheduling): Promise<Outcome[]> {
  const waiting = new Set(jobs);
  const running = new Map<Job, Promise<Outcome>>();
  const outcomes = new Map<string, Outcome>();
  const start = (job: Job): Promise<Outcome> => {
    const broken = job.needs.find((name) => outcomes.get(name)?.failed !== 0);
    if (broken === undefined) return scheduling.run(job);
    const atMs = nowMs();
    const output = `not run, because ${broken} failed`;
    return Promise.resolve({ job, passed: 0, failed: 1, skipped: 0, startMs: atMs, endMs: atMs, output });
  };
  let idle: Promise<void> | undefined;
  let isIdle = false;
  for (;;) {
    let overtaken: Job | undefined;
    for (const job of scheduling.signal.aborted ? [] : waiting) {
      if (!job.needs.every((name) => outcomes.has(name))) continue;
      if (overtaken !== undefined && !mayOvertake(job, overtaken, [...running.keys()], scheduling.cores))
        continue;
      const busy = coresOf([...running.keys()]);
      if (busy > 0 && busy + job.cores > scheduling.cores) {
        if (!isIdle) {
          overtaken = job;
          continue;
        }
        if (!fitsWhileIdle(job, [...running.keys()], scheduling.cores)) {
          // Smaller jobs may overtake only while one of this size runs. Otherwise they would keep it waiting until the end.
          if ([...running.keys()].some(({ cores }) => cores >= job.cores)) continue;
          break;
        }
      }
      isIdle = false;
      waiting.delete(job);
      running.set(job, start(job));
    }
    if (running.size === 0) return [...outcomes.values()];
    idle ??= scheduling.untilIdle?.();
    const outcome = await Promise.race([...running.values(), ...(idle === undefined ? [] : [idle])]);
    isIdle = outcome === undefined;
    if (outcome === undefined) {
      idle = undefined;
      continue;
    }
    running.delete(outcome.job);
    outcomes.set(outcome.job.name, outcome);
    scheduling.onOutcome(outcome);
  }
}
