// The record that every job leaves. Agents send and read records at `POST /job-records`, and the head's own agent sends the same
// requests through its socket. Part of the contract (contract.ts).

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

/** `open`: waiting or running. `brief`: an attached job that has ended within `briefMs`. Each user's jobs of a kind are retained by themselves. */
export const jobKinds = ["open", "brief", "other"] as const;

export type JobKind = (typeof jobKinds)[number];

/** Selects records by their IDs, or else the latest of one kind. `uid` is the user who asks, and `all` includes the jobs of others. */
export type JobQuery = { uid: number } & ({ ids: readonly string[] } | { kind: JobKind; all: boolean });

/** A record in the response to a query, with Unix times. Of two records of one job, the one with the higher `rank` is right. */
export type FoundJob = RecordedJob & { rank: number };

export type JobRequest = {
  jobs?: readonly JobReport[] | undefined;
  /** The keys of all jobs that the sender holds or has yet to report. It no longer has any other. */
  held?: readonly string[] | undefined;
  query?: JobQuery | undefined;
};

/** `resend` has the keys of the reports that the head lacks or cannot store now. */
export type JobResponse = { resend: readonly string[]; found: readonly FoundJob[] };

export const jobRecordLimits = {
  /** The most reports and bytes in a request, and the most keys or IDs. */
  batch: 200,
  requestBytes: 1 << 20,
  keys: 25_000,
  /** The most nodes in a record, and its longest texts in characters. */
  nodes: 100,
  command: 1000,
  directory: 500,
  reason: 300,
  briefMs: 10_000,
  /** The most records of each kind in the response to a query. */
  found: { open: 25_000, brief: 1000, other: 10_000 },
} as const;

/** An agent sends the keys of its jobs at this interval. */
export const heldIntervalMs = 60_000;

export function kindOf({ state, detached, submittedAtMs, endedAtMs = Infinity }: JobReport): JobKind {
  if (state !== "ended") return "open";
  return !detached && endedAtMs - submittedAtMs < jobRecordLimits.briefMs ? "brief" : "other";
}

/** Returns true if a machine has seen the job end, so that no later report can change the record. */
export function isFinal({ outcome }: RecordedJob): boolean {
  return outcome !== undefined && outcome !== "lost" && outcome !== "not-started";
}

/** Orders the reports of one job: a final one comes last, then a later holder's, then the holder's own, then a later state. */
export function rankOf(job: JobReport): number {
  const step = job.handedTo === undefined ? 1 + jobStates.indexOf(job.state) : 0;
  return (isFinal(job) ? 2 ** 40 : 0) + job.handovers * 4 + step;
}

/** Returns a report without the fields that only machines may see. */
export function recordOf(report: JobReport): RecordedJob {
  const { key: _key, handovers: _handovers, handedTo: _handedTo, detached: _detached, ...job } = report;
  return job;
}

/** Returns what other users may see of a record. The reason may name files. */
export function withoutPrivateFields<Job extends RecordedJob>(job: Job): Job {
  return {
    ...job,
    command: [(job.command[0] ?? "").split("/").at(-1) ?? ""],
    directory: "",
    reason: undefined,
  };
}

export function shownTo<Job extends RecordedJob>(uid: number, job: Job): Job {
  return uid === 0 || job.uid === uid ? job : withoutPrivateFields(job);
}

/** Returns how a job has ended, as `status 3` or `timeout`, or else its state. */
export function resultText({ state, outcome, status, signal }: RecordedJob): string {
  if (outcome === "exited") return `status ${status}`;
  return outcome === "signalled" ? `signal ${signal}` : (outcome ?? state);
}

/** Returns the size to which the largest groups must shrink, so that all together have at most `total` items. */
export function groupLimit(sizes: readonly number[], total: number): number {
  let left = total;
  for (const [index, size] of sizes.toSorted((one, other) => one - other).entries()) {
    const share = Math.floor(left / (sizes.length - index));
    if (size > share) return share;
    left -= size;
  }
  return Infinity;
}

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
