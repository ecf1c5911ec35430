import { randomUUID } from "node:crypto";
import {
  groupLimit,
  type JobOutcome,
  jobRecordLimits as limits,
  type JobReport,
  kindOf,
  type RecordedJob,
  shiftTimes,
} from "../../../common/job-records.ts";
import { shorten } from "../../../common/shorten.ts";
import { Arrivals } from "./arrivals.ts";
import { type Entry, LedgerFile } from "./ledger-file.ts";

export type LedgerDeps = {
  file: string;
  /** This machine's name. */
  node: () => string;
  userName: (uid: number) => string;
  /** A monotonic clock that continues through a restart of the agent. */
  nowMs: () => number;
  say: (line: string) => void;
};

export type NewJob = Pick<JobReport, "id" | "uid" | "command" | "directory" | "detached"> &
  Pick<Entry, "session">;

export type JobUsage = Partial<Pick<RecordedJob, "cpuSeconds" | "peakMemoryBytes">>;

/** These times of `nowMs` come from where the job has run. Without them, the times at which the agent has learned of the events count. */
type JobTimes = { startedAtMs?: number | undefined; endedAtMs?: number | undefined };

export type JobEnd = { outcome: JobOutcome } & Pick<RecordedJob, "status" | "signal" | "reason"> &
  JobUsage &
  JobTimes;

/** The changes of attached jobs are saved together after this time. */
const saveMs = 1000;

/** The most records that stay after their job has ended or left: those that the head or `mps --wait` still needs, and the others. */
const retained = { unsent: 5000, sent: 500 };

/** The space that a node secures before it takes a detached job: for each one that is starting, and for all other changes meanwhile. */
const reservedBytes = { job: 8 << 10, others: 32 << 10 };

/**
 * Holds the records of the jobs that this machine is responsible for, and of those that have ended here recently. Its methods never
 * throw, and ignore a job that is unknown, has ended or was handed over. A change of a detached job is saved before they return,
 * unless there is a `failure`.
 */
export class JobLedger {
  /** Is called when the head lacks a change. */
  onChange: (job: JobReport) => void = () => undefined;
  readonly arrivals: Arrivals;
  readonly #deps: LedgerDeps;
  readonly #file: LedgerFile;
  readonly #entries = new Map<string, Entry>();
  readonly #unsaved = new Set<Entry>();
  #isSaveDue = false;

  constructor(deps: LedgerDeps) {
    this.#deps = deps;
    this.#file = new LedgerFile(deps.file, deps.say);
    this.arrivals = new Arrivals(`${deps.file}.arrivals`, deps.nowMs);
    for (const entry of this.#file.load()) this.#entries.set(entry.job.id, entry);
  }

  /** Returns why the file lacks some changes, if it does. The ledger tries again every second. */
  get failure(): string | undefined {
    return this.#file.failure;
  }

  find(id: string): Readonly<JobReport> | undefined {
    return this.#entries.get(id)?.job;
  }

  /** Records a job that is submitted on this machine. It counts as waiting. A known job keeps its record. */
  open({ id, uid, command, directory, detached, session }: NewJob): void {
    if (this.#entries.has(id)) return;
    const job: JobReport = {
      id,
      uid,
      user: this.#deps.userName(uid),
      command: shortCommand(command),
      directory: shorten(directory, limits.directory),
      home: this.#deps.node(),
      nodes: [],
      state: "waiting",
      submittedAtMs: this.#deps.nowMs(),
      cpuSeconds: 0,
      peakMemoryBytes: 0,
      key: randomUUID(),
      handovers: 0,
      detached,
    };
    this.#put({ job, isSent: false, session });
  }

  /** Records that the job, or a part of it, runs on a node. */
  start(id: string, node: string): void {
    const entry = this.#held(id);
    if (entry === undefined || entry.job.nodes.includes(node)) return;
    if (entry.job.nodes.length < limits.nodes) this.#change(entry, this.#startedOn(entry.job, node));
  }

  /** Records what the job has used so far. The greatest values count. */
  use(id: string, usage: JobUsage): void {
    const entry = this.#held(id);
    if (entry === undefined) return;
    const used = greatest(entry.job, usage);
    // The head hears of each doubling, so that a long job causes few writes there.
    if (magnitude(used) > magnitude(entry.job)) this.#change(entry, used);
    else Object.assign(entry.job, used);
  }

  /** Adds the CPU time of a run or a part that has ended. */
  add(id: string, { cpuSeconds = 0, peakMemoryBytes = 0 }: JobUsage): void {
    const entry = this.#held(id);
    if (entry === undefined) return;
    this.use(id, { cpuSeconds: entry.job.cpuSeconds + cpuSeconds, peakMemoryBytes });
    this.#saveLater(entry);
  }

  end(id: string, { reason, startedAtMs, endedAtMs, ...end }: JobEnd): void {
    const entry = this.#held(id);
    if (entry === undefined) return;
    delete entry.resume;
    delete entry.submitted;
    this.#change(entry, {
      ...end,
      ...greatest(entry.job, end),
      ...(reason !== undefined && { reason: shorten(reason, limits.reason) }),
      state: "ended",
      ...finalTimes(entry.job, { startedAtMs, endedAtMs }, this.#deps.nowMs()),
    });
  }

  /** Returns the value with which another machine can `adopt` the job. It is JSON, and changes nothing here. */
  ticket(id: string): JobReport | undefined {
    const job = this.#held(id)?.job;
    return job && shiftTimes(job, -this.#deps.nowMs());
  }

  /** Returns true if the record of another detached job can be saved. A restarted agent would kill a job that it finds no record of. */
  canAdopt(): boolean {
    const bytes = reservedBytes.others + reservedBytes.job * (this.arrivals.startingCount + 1);
    const isReserved = this.#file.reserve(bytes, this.#entries);
    if (this.failure !== undefined) this.#scheduleSave();
    return isReserved;
  }

  /** Makes this machine responsible for a job that starts or continues here. Returns its ID, or undefined if the ticket is invalid. */
  adopt(ticket: unknown): string | undefined {
    if (!isTicket(ticket)) return undefined;
    const job = shiftTimes(ticket, this.#deps.nowMs());
    const handovers = job.handovers + 1;
    const { session } = this.#entries.get(job.id) ?? {};
    this.#put({
      job: { ...job, ...this.#startedOn(job, this.#deps.node()), handovers },
      isSent: false,
      session,
    });
    return job.id;
  }

  /** Records that another node has adopted the job. */
  handOver(id: string, node: string): void {
    const entry = this.#held(id);
    if (entry === undefined) return;
    const { job } = entry;
    delete entry.resume;
    delete entry.submitted;
    this.#change(entry, { ...this.#startedOn(job, node), handovers: job.handovers + 1, handedTo: node });
  }

  /** Stores a small JSON value with the job, which `recover` returns to a restarted agent. */
  remember(id: string, resume: unknown): void {
    const entry = this.#held(id);
    if (entry !== undefined) this.#put(Object.assign(entry, { resume }));
  }

  /** Stores the state of a job that was submitted here, which `recover` returns too. */
  setState(id: string, submitted: unknown): void {
    const entry = this.#held(id);
    if (entry !== undefined) this.#saveInTime(Object.assign(entry, { submitted }));
  }

  /** Passes each job that the previous agent has left to `keep`, oldest first. A job is lost unless that returns true or ends it. */
  recover(keep: (job: Readonly<JobReport>, resume: unknown, submitted: unknown) => boolean): void {
    const reason = `the agent on ${this.#deps.node()} was restarted`;
    const entries = this.entries().toSorted((one, other) => one.job.submittedAtMs - other.job.submittedAtMs);
    for (const { job, resume, submitted } of entries)
      if (isHeld(job) && !keep(job, resume, submitted)) this.end(job.id, { outcome: "lost", reason });
  }

  /** Returns the IDs of the detached jobs of a user's session whose results `mps --wait` has yet to return. */
  unawaited(uid: number, session: number): string[] {
    return this.entries().flatMap(({ job, ...entry }) =>
      job.uid === uid && entry.session === session ? job.id : [],
    );
  }

  setAwaited(uid: number, ids: readonly string[]): void {
    for (const entry of ids.flatMap((id) => this.#entries.get(id) ?? []))
      if (entry.job.uid === uid) this.#saveLater(Object.assign(entry, { session: undefined }));
  }

  /** Returns the IDs of a user's detached jobs whose results `mps --wait` has returned to no session. */
  unreported(uid: number): string[] {
    return this.entries().flatMap(({ job, session, isReported }) =>
      job.uid === uid && session !== undefined && isReported !== true ? job.id : [],
    );
  }

  setReported(uid: number, ids: readonly string[]): void {
    for (const entry of ids.flatMap((id) => this.#entries.get(id) ?? []))
      if (entry.job.uid === uid) this.#saveLater(Object.assign(entry, { isReported: true }));
  }

  entries(): readonly Readonly<Entry>[] {
    return [...this.#entries.values()];
  }

  /** Records whether the head has a report, unless the job has changed since. */
  setSent(job: JobReport, isSent: boolean): void {
    const entry = this.#entries.get(job.id);
    if (entry?.job !== job || entry.isSent === isSent) return;
    entry.isSent = isSent;
    this.#saveLater(entry);
  }

  /** Writes the changes that are still unsaved. Returns why it could not, or undefined. */
  save(): string | undefined {
    if (this.#unsaved.size > 0 || this.failure !== undefined)
      this.#file.save([...this.#unsaved], this.#entries);
    this.#unsaved.clear();
    if (this.failure !== undefined) this.#scheduleSave();
    return this.failure;
  }

  /** Drops the oldest records of the largest groups, so that one user's loop of brief jobs displaces no others. */
  #trim(): void {
    const { sent = [], unsent = [] } = Object.groupBy(
      this.#entries.values().filter(({ job }) => !isHeld(job)),
      ({ isSent, session }) => (isSent && session === undefined ? "sent" : "unsent"),
    );
    const dropped = [...excess(sent, retained.sent), ...excess(unsent, retained.unsent)];
    for (const { job } of dropped) this.#entries.delete(job.id);
  }

  #held(id: string): Entry | undefined {
    const entry = this.#entries.get(id);
    return entry !== undefined && isHeld(entry.job) ? entry : undefined;
  }

  #startedOn({ nodes, startedAtMs }: JobReport, node: string): Partial<JobReport> {
    return {
      state: "running",
      startedAtMs: startedAtMs ?? this.#deps.nowMs(),
      nodes: nodes.includes(node) ? nodes : [...nodes.slice(0, limits.nodes - 1), node],
    };
  }

  #change(entry: Entry, fields: Partial<JobReport>): void {
    this.#put(Object.assign(entry, { job: { ...entry.job, ...fields }, isSent: false }));
  }

  #put(entry: Entry): void {
    // The entries stay in the order of their last change.
    this.#entries.delete(entry.job.id);
    this.#entries.set(entry.job.id, entry);
    this.#saveInTime(entry);
    this.onChange(entry.job);
  }

  #saveInTime(entry: Entry): void {
    this.#saveLater(entry);
    // After a failure, each attempt writes all entries.
    if (entry.job.detached && this.failure === undefined) this.save();
  }

  #saveLater(entry: Entry): void {
    this.#unsaved.add(entry);
    this.#scheduleSave();
  }

  #scheduleSave(): void {
    if (this.#isSaveDue) return;
    this.#isSaveDue = true;
    setTimeout(() => {
      this.#isSaveDue = false;
      this.#trim();
      this.save();
    }, saveMs).unref();
  }
}

/** Returns true if this machine is responsible for the job. */
export function isHeld({ state, handedTo }: JobReport): boolean {
  return state !== "ended" && handedTo === undefined;
}

/** A stalled agent has stamped the start too late, and also the submission of a job whose ticket has waited for it. */
function finalTimes(job: JobReport, times: JobTimes, nowMs: number): Partial<JobReport> {
  const atLeast = (earliestMs: number): number =>
    Math.min(Math.max(times.endedAtMs ?? nowMs, earliestMs), nowMs);
  if (job.startedAtMs === undefined) return { endedAtMs: atLeast(job.submittedAtMs) };
  const startedAtMs = Math.min(job.startedAtMs, times.startedAtMs ?? Infinity);
  return {
    submittedAtMs: Math.min(job.submittedAtMs, startedAtMs),
    startedAtMs,
    endedAtMs: atLeast(startedAtMs),
  };
}

function excess(entries: readonly Entry[], total: number): Entry[] {
  if (entries.length <= total) return [];
  const groups = [...Map.groupBy(entries, ({ job }) => `${job.uid} ${kindOf(job)}`).values()];
  const limit = groupLimit(
    groups.map(({ length }) => length),
    total,
  );
  return groups.flatMap((group) => group.slice(0, Math.max(0, group.length - limit)));
}

function magnitude({ cpuSeconds = 0, peakMemoryBytes = 0 }: JobUsage): number {
  return Math.floor(Math.log2(1 + cpuSeconds / 10)) + Math.floor(Math.log2(1 + peakMemoryBytes / 2 ** 24));
}

function greatest(job: RecordedJob, { cpuSeconds = 0, peakMemoryBytes = 0 }: JobUsage): JobUsage {
  return {
    cpuSeconds: Math.max(job.cpuSeconds, cpuSeconds),
    peakMemoryBytes: Math.max(job.peakMemoryBytes, Math.round(peakMemoryBytes)),
  };
}

function shortCommand(command: readonly string[]): string[] {
  let left: number = limits.command;
  const kept: string[] = [];
  for (const word of command) {
    if (word.length >= left) return [...kept, `${word.slice(0, Math.max(0, left - 1)).toWellFormed()}…`];
    kept.push(word);
    left -= word.length + 1;
  }
  return kept;
}

/** Returns the key of the record in a ticket, or undefined if that is invalid. */
export function keyOfTicket(ticket: unknown): string | undefined {
  return isTicket(ticket) ? ticket.key : undefined;
}

function isTicket(value: unknown): value is JobReport {
  const { id, key, nodes, handovers } = (value ?? {}) as Record<string, unknown>;
  return (
    typeof id === "string" && typeof key === "string" && Array.isArray(nodes) && Number.isInteger(handovers)
  );
}
