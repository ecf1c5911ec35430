import { setTimeout as sleep } from "node:timers/promises";
import type { JobReport } from "../../../common/job-records.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import type { JobLedger } from "../records/ledger.ts";
import { ClientWatch } from "./client-watch.ts";
import { DeadlockGuard, hostedParentOf } from "./deadlocks.ts";
import { killRemainingLater, signalCommand, stoppingSignals } from "./home-signals.ts";
import type { HeldPlace, PlaceClaim } from "./held-place.ts";
import { type AccountOptions, JobAccount } from "./job-account.ts";
import { endOfReport, signalName } from "./job-end.ts";
import type { JobRecord } from "./job-record.ts";
import type { Placer } from "./placer.ts";
import { hasPidNamespace, isAlive, type Process, readProcess, signalProcess, usageOf } from "./processes.ts";
import type { Place } from "./sending.ts";
import { type JobOrigin, type Role, SubmittedJob } from "./submitted-job.ts";

export type SubmittedDeps = {
  /** This machine's name. */
  node: () => string;
  nextId: () => string;
  ledger: JobLedger;
  /** Takes a slot for a job that has outlived the previous agent. */
  hold: (claim: PlaceClaim) => HeldPlace;
  /** Moves a process out of the control group of the job that has started it. */
  shelter: (pid: number) => void;
  userName: (uid: number) => string;
  /** Unix time. */
  nowMs: () => number;
};

export type Submission = Pick<JobOrigin, "command" | "wantsNotices"> &
  Pick<AccountOptions, "detached" | "migratable" | "all" | "timeoutMs" | "tty"> & {
    directory: string;
    /** The default is `detached`. A list is watched like an attached job even if its user has left it. */
    isInBackground?: boolean;
    /** It is set for a task or a recipe line. `of` is the ID of its list or build. */
    part?: { of: string | undefined };
  };

/** A restarted agent reads these values of a job besides its record. `sentTo` is the node to which a detached job was on its way. */
type Resume = { role?: Role; process?: Process; claim?: PlaceClaim; sentTo?: string };

/** A shorter wait is not worth a message. */
const noticeMs = 200;

/** The waiting jobs of the previous agent get this time to reconnect, and are then placed in their old order. */
const reconnectMs = 1500;

/** A detached job that has been accepted keeps waiting this long while no node can take it, as during the restart of an agent. */
const patience = { ms: 60_000, retryMs: 1000 };

/** Each waiting job holds one of its user's 4,096 connections. A build, `mps`, `mkill` and the reports of ended jobs need the others. */
const detachedWaiting = 2000;

/** The most IDs that are kept for clients which have not submitted their job yet. */
const promisedIds = 10_000;

/** The longest command that a job list shows, in characters. */
const commandLimit = 2000;

/** Tracks the jobs that were submitted on this machine. It lists those that mexecd does not run: waiting jobs, jobs at home and builds. */
export class SubmittedJobs {
  readonly #deps: SubmittedDeps;
  readonly #jobs = new Map<string, SubmittedJob>();
  /** By the PID of the client. */
  readonly #promised = new Map<number, string>();
  readonly #watch = new ClientWatch();
  readonly #guard = new DeadlockGuard(() =>
    [...this.#jobs.values()].filter(({ waiting, running }) => waiting + running > 0),
  );
  #count = 0;
  #waiting = 0;
  #lastEndMs = -Infinity;

  constructor(deps: SubmittedDeps) {
    this.#deps = deps;
  }

  /** Returns the ID that the client's job will have. A detached job needs it first, for the name of its output file. */
  promiseId({ caller }: LocalConnection): string {
    const id = this.#deps.nextId();
    const [oldest = 0] = this.#promised.keys();
    if (this.#promised.size >= promisedIds) this.#promised.delete(oldest);
    this.#promised.set(caller.pid, id);
    return id;
  }

  /** Returns the ticket for a client's placement requests, and opens its record. */
  create(
    connection: LocalConnection,
    { command, directory, wantsNotices, part, isInBackground, ...options }: Submission,
  ): SubmittedJob {
    const { ledger, node, nextId, shelter } = this.#deps;
    const { pid, uid } = connection.caller;
    const detached = options.detached === true;
    const id = (detached ? this.#promised.get(pid) : undefined) ?? nextId();
    this.#promised.delete(pid);
    const process = readProcess(pid);
    const whole = part && { part: { whole: this.#wholeOf(part.of, uid) } };
    const account = new JobAccount({ ...options, ...whole, id, ledger, node });
    const isLeft = isInBackground ?? detached;
    const hostedIn = isLeft && process !== undefined ? hostedParentOf(process) : undefined;
    if (hostedIn !== undefined) shelter(pid);
    const job = this.#add({ uid, pid, command, detached, process, wantsNotices, hostedIn }, account);
    job.connection = connection;
    if (part !== undefined) return job;
    const session = isLeft ? process?.session : undefined;
    ledger.open({ id, uid, command, directory, detached, session });
    if (detached) account.remember({ role: "client", process });
    this.#watch.add(job);
    return job;
  }

  /** Returns the account of a recipe line or a question, which gets no ID. */
  untrackedAccount({ caller }: LocalConnection, build: string | undefined): JobAccount {
    const { ledger, node } = this.#deps;
    return new JobAccount({ id: undefined, ledger, node, part: { whole: this.#wholeOf(build, caller.uid) } });
  }

  /** Returns the job that the client has submitted on an earlier connection, unless it has ended. */
  resume(connection: LocalConnection): SubmittedJob | undefined {
    const job = this.#jobOf(connection);
    const process = job?.origin.process;
    if (job === undefined || process === undefined || !isAlive(process)) return undefined;
    job.connection = connection;
    job.account.pending = job.cancelled;
    return job;
  }

  /** Takes over a job of the previous agent. Returns false if nothing is left of it. */
  recover(record: Readonly<JobReport>, resume: unknown): boolean {
    const { ledger, node, hold } = this.#deps;
    const { role, process, claim, sentTo } = (resume ?? {}) as Resume;
    const { id, uid, command, detached } = record;
    if (sentTo !== undefined && record.state === "waiting") ledger.handOver(id, sentTo);
    if (sentTo !== undefined || role === undefined || process === undefined) return false;
    const account = new JobAccount({ id, ledger, node, detached });
    account.remember({ role, process, claim });
    const job = this.#add({ uid, pid: process.pid, command, detached, process }, account);
    const wasDead = !isAlive(process);
    if (wasDead || role === "client")
      account.pending = { outcome: "lost", reason: `the agent on ${node()} was restarted` };
    if (role === "build") account.cpuSeconds = record.cpuSeconds;
    job.role = role;
    job.isAccepted = true;
    job.sinceMs = record.startedAtMs ?? record.submittedAtMs;
    job.submittedAtMs = record.submittedAtMs;
    job.order = this.#count - Number.MAX_SAFE_INTEGER;
    job.notBeforeMs = performance.now() + reconnectMs + this.#count;
    const place = claim && hold(claim);
    if (place !== undefined) this.#hold(job, { kind: "home", place, why: () => [] });
    this.#watch.add(job, place, wasDead);
    return true;
  }

  /** Wraps a placer so that it keeps the state of each ticket's job up to date. */
  tracking(place: Placer): Placer {
    return async (request, options) => {
      const job = request.ticket;
      if (job instanceof SubmittedJob) this.#watch.remove(job);
      // The slot of a job that has just ended must be free for this one.
      this.#watch.processes.check();
      if (!(job instanceof SubmittedJob)) return await place(request, options);
      this.#jobs.set(job.account.id, job);
      job.placements += 1;
      let endWait: (() => void) | undefined;
      const waits = (line: string, isGuess: boolean): void =>
        void (endWait ??= this.#beginWait(job, line, isGuess));
      const { signal } = options;
      try {
        if (job.notBeforeMs > performance.now())
          await sleep(job.notBeforeMs - performance.now(), 0, { signal });
        let placed = await place(request, { ...options, waits });
        const untilMs = performance.now() + patience.ms;
        while (placed.kind === "nowhere" && job.isAccepted && performance.now() < untilMs) {
          await sleep(patience.retryMs, 0, { signal });
          placed = await place(request, { ...options, waits });
        }
        if (placed.kind === "nowhere")
          job.account.pending ??= { outcome: "not-started", reason: placed.message };
        this.#hold(job, placed);
        return placed;
      } finally {
        endWait?.();
        this.#release(job);
      }
    };
  }

  /** Records that the client runs the job. The slot is freed when it reports the end, or has exited. */
  runAtHome(job: SubmittedJob, place: HeldPlace | undefined): void {
    job.role = "command";
    job.sinceMs = bootClockMs();
    job.account.remember({ role: job.role, process: job.origin.process, claim: place?.claim });
    job.account.start(this.#deps.node());
    this.#watch.add(job, place);
  }

  /** Lists the client as a build or a list, which takes no slot, and sends it its ID. A list continues with its job after a restart. */
  addBuild(connection: LocalConnection, commandLine: string, request: LocalRequest): JobAccount {
    const command = commandLine.slice(0, commandLimit).split(" ");
    const directory = typeof request["directory"] === "string" ? request["directory"] : "";
    const known = request["resumes"] === true ? this.resume(connection) : undefined;
    const job =
      known ?? this.create(connection, { command, directory, isInBackground: request["detach"] === true });
    job.role = "build";
    job.account.remember({ role: job.role, process: job.origin.process });
    connection.send(frame.job, job.account.id);
    return job.account;
  }

  /** Serves `end`, with which a client reports the end of its job at home, its build or its list, or that its job cannot start. */
  report(connection: LocalConnection, request: LocalRequest): void {
    this.#recordEnd(connection, request);
    if (request["confirm"] !== true) return;
    // The client repeats its report to the next agent unless this one has saved it.
    this.#deps.ledger.save();
    // The job's files were written on this machine, so the reply needs no refresh.
    connection.reportsJobs = false;
    connection.send(frame.done, Uint8Array.of(0));
  }

  #recordEnd(connection: LocalConnection, request: LocalRequest): void {
    const { job: id } = request;
    const job = typeof id === "string" ? this.#jobs.get(id) : this.#jobOf(connection);
    const end = endOfReport(request);
    if (end === undefined || job?.origin.uid !== connection.caller.uid) return;
    if (job.role === "client" && (job.placements > 0 || end.outcome !== "not-started")) return;
    job.account.add(end);
    job.account.end(job.cancelled ?? end);
  }

  /** Returns the time since the last job, build or list ended, or 0 while there is one. */
  idleMs(): number {
    return this.#jobs.size > 0 ? 0 : performance.now() - this.#lastEndMs;
  }

  /** Returns the number of jobs that wait, and of builds and lists. Placement counts the jobs that run. */
  unplaced(): number {
    return this.#jobs
      .values()
      .filter(({ running }) => running === 0)
      .toArray().length;
  }

  /** Returns the IDs of the jobs, builds and lists whose client runs on this machine. */
  attachedIds(): string[] {
    return [...this.#jobs].flatMap(([id, { origin }]) => (origin.detached ? [] : id));
  }

  /** Returns what a process is if it is the first one of a job at home, a build or a list. */
  workOf(pid: number): "job" | "build" | undefined {
    const job = this.#jobs
      .values()
      .find(({ role, origin }) => role !== "client" && origin.process?.pid === pid);
    return job && (job.role === "build" ? "build" : "job");
  }

  /** Records how much memory the jobs at home use. */
  measure(): void {
    this.#watch.measure();
  }

  list(): JobRecord[] {
    const { userName, nowMs } = this.#deps;
    const home = this.#deps.node();
    return [...this.#jobs.values()].flatMap((job) => {
      const { uid, command, process, detached } = job.origin;
      const { id, hasStarted, isOver } = job.account;
      const runs = job.role !== "client" && process !== undefined && isAlive(process);
      const waits = job.waiting > 0 || (detached && job.role === "client" && !hasStarted);
      if (isOver || (!runs && !waits)) return [];
      return {
        id,
        node: home,
        home,
        uid,
        user: userName(uid),
        command,
        state: waits ? "waiting" : "running",
        startedAtMs: Math.round(nowMs() - (bootClockMs() - job.sinceMs)),
        ...(runs ? usageOf(process) : { cpuSeconds: 0, memoryBytes: 0 }),
        ...(job.role === "build" && { submitsJobs: true }),
      };
    });
  }

  /** Returns true if `signal` can reach the job. A detached migratable job has no connection to its home node. */
  has(id: string): boolean {
    const options = this.#jobs.get(id)?.account.options;
    const hasLeft = options?.detached === true && options.migratable === true;
    return options !== undefined && !(hasLeft && this.#jobs.get(id)?.account.isOver === true);
  }

  /** Sends a signal to a job for the user `sender`. Returns why not, or undefined. */
  signal(id: string, signal: number, sender: number): string | undefined {
    const job = this.#jobs.get(id);
    if (job === undefined) return `job ${id} not found`;
    const { uid, process, detached } = job.origin;
    if (sender !== 0 && sender !== uid)
      return `job ${id} belongs to another user (${this.#deps.userName(uid)})`;
    const stops = stoppingSignals.has(signal);
    if (job.role === "client" && job.running > 0 && (job.waiting === 0 || !stops)) {
      job.account.signal(signal);
      return undefined;
    }
    if (process === undefined || !isAlive(process)) return `job ${id} not found`;
    if (job.role === "command") return this.#signalAtHome(job, process, signal);
    if (job.role === "client" && stops) return this.#cancel(job, process, signal);
    if (job.role === "client" && detached) return `job ${id} has not started yet`;
    // mpmake and a list pass a signal on themselves.
    return signalProcess(process, signal, uid) ? undefined : `job ${id} now runs as another user`;
  }

  #signalAtHome(job: SubmittedJob, process: Process, signal: number): string | undefined {
    const { uid } = job.origin;
    this.#watch.measure(job);
    const reached = signalCommand(process, signal, uid);
    if (reached === undefined) return `job ${job.account.id} now runs as another user`;
    if (stoppingSignals.has(signal)) job.onEnd = () => killRemainingLater(reached, uid);
    return undefined;
  }

  /** The job leaves the queue at once, so that it cannot take the slot of the next job that is stopped. */
  #cancel(job: SubmittedJob, process: Process, signal: number): undefined {
    const { connection, origin, account } = job;
    const reason = `cancelled with ${signalName(signal)}`;
    if (!account.hasStarted) job.cancelled = account.pending = { outcome: "not-started", signal, reason };
    // A detached job without a connection is refused when it reconnects.
    if (!origin.detached) signalProcess(process, signal, origin.uid);
    else if (connection !== undefined) refuse(connection, reason);
    connection?.onClose();
  }

  #add(origin: Omit<JobOrigin, "number">, account: JobAccount): SubmittedJob {
    this.#count += 1;
    const job = new SubmittedJob({ ...origin, number: this.#count }, account);
    if (account.options.part === undefined) this.#jobs.set(account.id, job);
    account.onOver = () => {
      this.#watch.remove(job);
      if (job.placements === 0) this.#remove(job);
    };
    return job;
  }

  #jobOf({ caller }: LocalConnection): SubmittedJob | undefined {
    return [...this.#jobs.values()].findLast(
      ({ origin, account }) =>
        origin.pid === caller.pid && origin.uid === caller.uid && !account.isOver && !account.options.part,
    );
  }

  #wholeOf(id: string | undefined, uid: number): JobAccount | undefined {
    const job = this.#jobs.get(id ?? "");
    return job?.role === "build" && job.origin.uid === uid ? job.account : undefined;
  }

  /** Returns the function that ends the wait. */
  #beginWait(job: SubmittedJob, line: string, isGuess: boolean): () => void {
    const notice = (): void => {
      // The user cannot know that an estimate makes the job wait, so that is printed even without a terminal.
      if (job.isNotified || !(isGuess || job.origin.wantsNotices === true)) return;
      job.isNotified = true;
      job.connection?.send(frame.note, `mexec: ${line} (job ${job.account.id})\n`);
    };
    const timer = setTimeout(notice, noticeMs);
    if (job.origin.detached) {
      notice();
      this.#accept(job);
    }
    const count = (change: number): void => {
      job.waiting += change;
      this.#waiting += change;
      this.#watch.processes.setAwaited(this.#waiting > 0);
      this.#changed();
    };
    count(1);
    return () => {
      clearTimeout(timer);
      count(-1);
    };
  }

  /** Lets the caller of a waiting detached job return. */
  #accept(job: SubmittedJob): void {
    // The background mexec would be killed when its caller exits.
    if (hasPidNamespace(job.origin.pid)) return;
    const ahead = this.#jobs
      .values()
      .filter(
        ({ origin, isAccepted, waiting }) => isAccepted && waiting > 0 && origin.uid === job.origin.uid,
      );
    job.isAccepted ||= ahead.toArray().length < detachedWaiting;
    const note = `mexec: ${detachedWaiting} of your jobs wait already, so --detach returns only when this one has started\n`;
    if (job.isAccepted) job.connection?.send(frame.waiting, "");
    else job.connection?.send(frame.note, `${note}try: mexec --detach --list FILE\n`);
  }

  #hold(job: SubmittedJob, placed: Place): void {
    if (placed.kind === "nowhere") return;
    const slot = placed.kind === "home" ? placed.place : placed;
    const { end } = slot;
    job.placements += 1;
    job.running += 1;
    let hasEnded = false;
    slot.end = () => {
      if (hasEnded) return;
      hasEnded = true;
      end();
      job.running -= 1;
      this.#release(job);
    };
  }

  #release(job: SubmittedJob): void {
    job.placements -= 1;
    this.#changed();
    if (job.placements > 0) return;
    if (job.account.isOver || job.account.options.part !== undefined) this.#remove(job);
    else if (job.role === "client") this.#watch.add(job);
  }

  #remove(job: SubmittedJob): void {
    if (!this.#jobs.delete(job.account.id)) return;
    this.#lastEndMs = performance.now();
    job.onEnd();
  }

  #changed(): void {
    if (this.#waiting > 0) this.#guard.changed();
  }
}
