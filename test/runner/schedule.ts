import type { Job } from "./plan.ts";

export type Counts = { passed: number; failed: number; skipped: number };

export type Outcome = Counts & { job: Job; startMs: number; endMs: number; output: string };

export type Scheduling = {
  cores: number;
  run: (job: Job) => Promise<Outcome>;
  onOutcome: (outcome: Outcome) => void;
  /** Once aborted, no further job starts. */
  signal: AbortSignal;
};

/**
 * Runs the jobs in order, as many at once as the cores allow. A job whose prerequisites are still running is passed
 * over; one whose prerequisite failed fails without running. A job that needs more cores than there are runs alone.
 */
export async function runJobs(jobs: readonly Job[], scheduling: Scheduling): Promise<Outcome[]> {
  const waiting = new Set(jobs);
  const running = new Map<Job, Promise<Outcome>>();
  const outcomes = new Map<string, Outcome>();
  const start = (job: Job): Promise<Outcome> => {
    const broken = job.needs.find((name) => outcomes.get(name)?.failed !== 0);
    if (broken === undefined) return scheduling.run(job);
    const nowMs = performance.now();
    const output = `not run, because ${broken} failed`;
    return Promise.resolve({ job, passed: 0, failed: 1, skipped: 0, startMs: nowMs, endMs: nowMs, output });
  };
  for (;;) {
    for (const job of scheduling.signal.aborted ? [] : waiting) {
      if (!job.needs.every((name) => outcomes.has(name))) continue;
      const busy = [...running.keys()].reduce((sum, { cores }) => sum + cores, 0);
      if (busy > 0 && busy + job.cores > scheduling.cores) break;
      waiting.delete(job);
      running.set(job, start(job));
    }
    if (running.size === 0) return [...outcomes.values()];
    const outcome = await Promise.race(running.values());
    running.delete(outcome.job);
    outcomes.set(outcome.job.name, outcome);
    scheduling.onOutcome(outcome);
  }
}
