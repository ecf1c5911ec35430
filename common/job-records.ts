/**
 * The record that every job leaves. Agents send records to `POST /job-records`, and read them at `POST /job-records/query`. The
 * head's own agent sends the same requests through its socket. Part of the contract (contract.ts).
 */

export const jobStates = ["waiting", "running", "ended"] as const;

export const jobOutcomes = ["exited", "signalled", "timeout", "lost", "not-started"] as const;

export type JobOutcome = (typeof jobOutcomes)[number];

/** A job's record, as users see it. A whole build or list has one. */
export type RecordedJob = {
  id: string;
  uid: number;
  user: string;
  command: readonly string[];
  directory: string;
  home: string;
  /** The machines on which it has run, in the order of their first use. */
  nodes: readonly string[];
  state: (typeof jobStates)[number];
  submittedAtMs: number;
  startedAtMs?: number | undefined;
  endedAtMs?: number | undefined;
  cpuSeconds: number;
  peakMemoryBytes: number;
  outcome?: JobOutcome | undefined;
  status?: number | undefined;
  signal?: number | undefined;
  reason?: string | undefined;
};

/** A record between machines. Its times count from the moment at which it was sent, so they are negative and no clocks are compared. */
export type JobReport = RecordedJob & {
  /** A secret of the machines that have had the job. It identifies the record, so that no other machine can change it. */
  key: string;
  /** Counts the changes of the machine that holds the job, and so orders the reports of different machines. */
  handovers: number;
  /** The machine to which the sender has handed the job. Without it, the sender holds the job. */
  handedTo?: string | undefined;
  detached: boolean;
};

/** `ledger` is a random ID, which changes when the sender has forgotten its jobs, as it does when it boots. */
export type JobBatch = { ledger: string; jobs: readonly JobReport[] };

/** The most records in a batch and nodes in a record, and the longest texts in characters. */
export const jobRecordLimits = {
  batch: 200,
  nodes: 100,
  command: 1000,
  directory: 500,
  reason: 300,
} as const;

/** Returns the record with its times on another clock. */
export function shiftTimes<Job extends RecordedJob>(job: Job, ms: number): Job {
  const { submittedAtMs, startedAtMs, endedAtMs } = job;
  return {
    ...job,
    submittedAtMs: Math.round(submittedAtMs + ms),
    ...(startedAtMs !== undefined && { startedAtMs: Math.round(startedAtMs + ms) }),
    ...(endedAtMs !== undefined && { endedAtMs: Math.round(endedAtMs + ms) }),
  };
}
