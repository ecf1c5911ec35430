import type { JobReport } from "../../../common/job-records.ts";
import { bootClockMs } from "../gossip/clock.ts";
import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import type { Ticket } from "../placement/request.ts";
import type { JobLedger } from "../records/ledger.ts";
import type { Client } from "./client.ts";
import { ClientWatch } from "./client-watch.ts";
import { DeadlockGuard, hostedParentOf } from "./deadlocks.ts";
import type { ClientProcess } from "./home-signals.ts";
import type { HeldPlace, PlaceClaim } from "./held-place.ts";
import { endOfReport } from "./job-end.ts";
import type { JobRecord } from "./job-record.ts";
import { holdsSlot, isOver, isWaiting, type JobKind, type JobState, newJob } from "./job-state.ts";
import { listedJob } from "./listed-job.ts";
import type { OutOfSight } from "./lost-lines.ts";
import type { Placer } from "./placer.ts";
import { isAlive, readProcess } from "./processes.ts";
import { RecoveryOrder } from "./recovery-order.ts";
import { RetryLines } from "./retry-lines.ts";
import { storedJobOf } from "./stored-state.ts";
import { type JobDeps, type JobOrigin, SubmittedJob } from "./submitted-job.ts";
import { signalSubmitted } from "./submitted-signals.ts";
import { WaitNotices } from "./wait-notices.ts";

export type SubmittedDeps = {
  /** This machine's name. */
  node: () => string;
  nextId: () => string;
  ledger: JobLedger;
  confirmation: JobDeps["confirmation"];
  /** Is called for a detached job whose node may have failed. */
  onOutOfSight: (job: OutOfSight) => void;
  /** Takes a slot for a job that has outlived the previous agent. */
  hold: (claim: PlaceClaim) => HeldPlace;
  /** Moves a process out of the control group of the job that has started it. */
  shelter: (pid: number) => void;
  userName: (uid: number) => string;
  /** Unix time. */
  nowMs: () => number;
};

export type Submission = {
  kind: JobKind;
  command: readonly string[];
  directory: string;
  /** Its user has left it, which is true of a detached job and of a detached list. */
  isInBackground: boolean;
  /** The ID of the list or build to which a part belongs. */
  partOf?: string | undefined;
} & Pick<ClientProcess, "signalsJob">;

/** The most IDs that are kept for clients which have not submitted their job yet. */
const promisedIds = 10_000;

/** The longest command that a job list shows, in characters. */
const commandLimit = 2000;

/** Tracks the jobs that were submitted on this machine. It lists those that mexecd does not run: waiting jobs, jobs at home and builds. */
export class SubmittedJobs {
  readonly #deps: SubmittedDeps;
  readonly #jobDeps: JobDeps;
  readonly #jobs = new Map<string, SubmittedJob>();
  /** The latest job of each client, by its PID. */
  readonly #byClient = new Map<number, SubmittedJob>();
  readonly #byTicket = new WeakMap<Ticket, SubmittedJob>();
  /** The clients that are connected. */
  readonly #clients = new WeakMap<SubmittedJob, Client>();
  readonly #outputs = new WeakMap<SubmittedJob, OutOfSight>();
  readonly #waiting = new Set<SubmittedJob>();
  /** By the PID of the client. */
  readonly #promised = new Map<number, string>();
  readonly #watch = new ClientWatch();
  readonly #recovered = new RecoveryOrder();
  readonly #notices = new WaitNotices((job) => this.#clients.get(job)?.connection);
  readonly #guard = new DeadlockGuard(() =>
    [...this.#jobs.values()].filter(({ state }) => isWaiting(state) || holdsSlot(state)),
  );
  readonly #startedAtMs = bootClockMs();
  #count = 0;
  #lastEndMs = -Infinity;

  constructor(deps: SubmittedDeps) {
    this.#deps = deps;
    const { node, ledger, confirmation } = deps;
    this.#jobDeps = {
      node,
      ledger,
      confirmation,
      lines: new RetryLines(),
      onChange: (job) => this.#changed(job),
      onForget: (job) => this.#remove(job),
      onOutOfSight: (job) => {
        const output = this.#outputs.get(job);
        if (output !== undefined) deps.onOutOfSight(output);
      },
    };
  }

  /** Returns the ID that the client's job will have. A detached job needs it first, for the name of its output file. */
  promiseId({ caller }: LocalConnection): string {
    const id = this.#nextId();
    const [oldest = 0] = this.#promised.keys();
    if (this.#promised.size >= promisedIds) this.#promised.delete(oldest);
    this.#promised.set(caller.pid, id);
    return id;
  }

  /** Creates a job and opens its record. Returns undefined after it has refused one that would be lost with this agent. */
  create(connection: LocalConnection, submission: Submission): SubmittedJob | undefined {
    const { ledger, shelter } = this.#deps;
    const { kind, command, directory, isInBackground, partOf, signalsJob } = submission;
    const { pid, uid } = connection.caller;
    const detached = kind === "detached";
    const id = (detached ? this.#promised.get(pid) : undefined) ?? this.#nextId();
    this.#promised.delete(pid);
    const found = readProcess(pid);
    const process = found && { ...found, signalsJob };
    const hostedIn = isInBackground && process !== undefined ? hostedParentOf(process) : undefined;
    if (hostedIn !== undefined) shelter(pid);
    const recordId = this.#wholeOf(partOf, uid) ?? id;
    const origin = { id, recordId, kind, uid, pid, command, process, hostedIn, submittedAtMs: bootClockMs() };
    const job = this.#add(origin, kind === "build" ? { is: "build" } : newJob);
    if (kind === "part") return job;
    const session = isInBackground ? process?.session : undefined;
    ledger.open({ id, uid, command, directory, detached, session });
    job.store();
    const reason = isInBackground ? ledger.save() : undefined;
    if (reason === undefined) return job;
    job.dispatch({ kind: "reported", end: { outcome: "not-started", reason } });
    // Its user learns of the refusal now, so a later `mps --wait` must not report it.
    ledger.setAwaited(uid, [id]);
    refuse(connection, reason);
    return undefined;
  }

  /** Returns the job of a recipe line or a question, which gets no ID and is not listed. */
  untracked({ caller: { pid, uid } }: LocalConnection, build: string | undefined): SubmittedJob {
    const deps = { ...this.#jobDeps, onChange: () => undefined, onForget: () => undefined };
    const recordId = this.#wholeOf(build, uid) ?? "";
    const origin = {
      id: "",
      recordId,
      number: 0,
      uid,
      pid,
      command: [],
      process: undefined,
      submittedAtMs: 0,
    };
    return new SubmittedJob(deps, { ...origin, kind: "part" }, newJob);
  }

  /** Returns the job that the client has submitted on an earlier connection, unless it has ended. */
  resume(connection: LocalConnection): SubmittedJob | undefined {
    const job = this.#jobOf(connection);
    const process = job?.origin.process;
    if (job === undefined || process === undefined || !isAlive(process)) return undefined;
    job.dispatch({ kind: "resumed" });
    return job;
  }

  hasRecord(id: string): boolean {
    return this.#deps.ledger.find(id) !== undefined;
  }

  /** Connects a job to its mexec. `wantsNotices`: the user wants to know why the job waits. */
  attach(
    job: SubmittedJob,
    client: Client,
    wantsNotices: boolean,
    output: OutOfSight["output"] | undefined,
  ): void {
    const { id } = job.origin;
    this.#clients.set(job, client);
    if (wantsNotices) this.#notices.enable(job);
    if (output !== undefined) this.#outputs.set(job, { id, owner: client.connection.caller, output });
    this.#updateWatch(job);
    client.signal.addEventListener("abort", () => {
      if (this.#clients.get(job) !== client) return;
      this.#clients.delete(job);
      job.dispatch({ kind: "disconnected" });
      this.#updateWatch(job);
    });
  }

  /** Takes over a job of the previous agent. Returns false if the ledger has no state of it. */
  recover(record: Readonly<JobReport>, resume: unknown, submitted: unknown): boolean {
    const { node, hold } = this.#deps;
    const stored = storedJobOf(record, resume, submitted);
    if (stored === undefined) return false;
    const { state, process } = stored;
    const { id, uid, command, detached, submittedAtMs } = record;
    const kind = detached ? "detached" : state.is === "build" ? "build" : "attached";
    const pid = process?.pid ?? 0;
    const job = this.#add({ id, recordId: id, kind, uid, pid, command, process, submittedAtMs }, state);
    // The order is negative, so these jobs come before all new ones.
    job.ticket.order = submittedAtMs - this.#startedAtMs;
    job.ticket.submittedAtMs = submittedAtMs;
    const isClientAlive = process !== undefined && isAlive(process);
    const next = job.dispatch({ kind: "agentRestarted", home: node(), isClientAlive });
    if (next.is === "waiting" || next.is === "unconfirmed") this.#recovered.add(job);
    if (next.is === "here") this.#watch.add(job, next.claim && hold(next.claim));
    else this.#updateWatch(job);
    return true;
  }

  /** Wraps a placer so that each ticket's job learns that it waits. */
  tracking(place: Placer): Placer {
    return async (request, options) => {
      // The slot of a job that has just ended must be free for this one.
      this.#watch.atHome.check();
      const job = request.ticket && this.#byTicket.get(request.ticket);
      if (job === undefined) return await place(request, options);
      const gate = this.#recovered.gateOf(job);
      if (gate !== undefined) await gate.then(() => options.signal.throwIfAborted());
      const waits = (line: string, isGuess: boolean): void => {
        job.dispatch({ kind: "queued", node: request.nodes?.[0] });
        this.#notices.waits(job, line, isGuess);
      };
      return await place(request, { ...options, waits });
    };
  }

  /** Records that the client runs the job. The slot is freed when it reports the end, or has exited. */
  runAtHome(job: SubmittedJob, place: HeldPlace | undefined): void {
    const event = { node: this.#deps.node(), claim: place?.claim, nowMs: bootClockMs() };
    if (job.state.is !== "waiting") return place?.end();
    job.dispatch({ kind: "placedHere", ...event });
    this.#watch.add(job, place);
  }

  /**
   * Lists the client as a build or a list, which takes no slot, and sends it its ID. A list continues with its job after a restart.
   * Returns undefined after a refusal.
   */
  addBuild(
    connection: LocalConnection,
    commandLine: string,
    request: LocalRequest,
  ): SubmittedJob | undefined {
    const command = commandLine.slice(0, commandLimit).split(" ");
    const directory = typeof request["directory"] === "string" ? request["directory"] : "";
    const isInBackground = request["detach"] === true;
    const known = request["resumes"] === true ? this.resume(connection) : undefined;
    const job = known ?? this.create(connection, { kind: "build", command, directory, isInBackground });
    if (job === undefined) return undefined;
    this.#updateWatch(job);
    connection.send(frame.job, job.origin.id);
    return job;
  }

  /** Serves `end`, with which a client reports the end of its job at home, its build or its list, or that its job has failed. */
  report(connection: LocalConnection, request: LocalRequest): void {
    const { job: id } = request;
    const job = typeof id === "string" ? this.#jobs.get(id) : this.#jobOf(connection);
    const end = endOfReport(request);
    if (end !== undefined && job?.origin.uid === connection.caller.uid) {
      // The record of a build has the usage of its parts on the nodes so far.
      if (job.origin.kind === "build" || job.origin.kind === "part") job.add(end);
      job.dispatch({ kind: "reported", end });
    }
    if (request["confirm"] !== true) return;
    // The client repeats its report to the next agent unless this one has saved it.
    this.#deps.ledger.save();
    // The job's files were written on this machine, so the reply needs no refresh.
    connection.reportsJobs = false;
    connection.send(frame.done, Uint8Array.of(0));
  }

  /** Returns the time since the last job, build or list ended, or 0 while there is one. */
  idleMs(): number {
    return this.#jobs.size > 0 ? 0 : performance.now() - this.#lastEndMs;
  }

  /** Returns the number of jobs that wait, and of builds and lists. Placement counts the jobs that run. */
  unplaced(): number {
    return this.#jobs.values().reduce((count, { state }) => count + Number(!holdsSlot(state)), 0);
  }

  /** Returns the IDs of the jobs, builds and lists whose client runs on this machine. */
  attachedIds(): string[] {
    return [...this.#jobs].flatMap(([id, { origin }]) => (origin.kind === "detached" ? [] : id));
  }

  /** Returns what a process is if it is the first one of a job at home, a build or a list. */
  workOf(pid: number): "job" | "build" | undefined {
    const job = this.#jobs
      .values()
      .find(
        ({ state, origin }) => origin.process?.pid === pid && (state.is === "here" || state.is === "build"),
      );
    return job && (job.state.is === "build" ? "build" : "job");
  }

  /** Records how much memory the jobs at home use. */
  measure(): void {
    this.#watch.measure(this.#deps.ledger);
  }

  list(): JobRecord[] {
    return [...this.#jobs.values()].flatMap((job) => listedJob(job, this.#deps) ?? []);
  }

  /** Returns true if `signal` can reach the job. */
  has(id: string): boolean {
    return this.#jobs.has(id);
  }

  /** Sends a signal to a job for the user `sender`. Returns why not, or undefined. */
  signal(id: string, signal: number, sender: number): string | undefined {
    const job = this.#jobs.get(id);
    if (job === undefined) return `job ${id} not found`;
    const { uid } = job.origin;
    if (sender !== 0 && sender !== uid)
      return `job ${id} belongs to another user (${this.#deps.userName(uid)})`;
    if (job.state.is === "here") this.#watch.measure(this.#deps.ledger, job);
    return signalSubmitted(job, signal, () => this.#dismiss(job));
  }

  /** A detached job without a connection is refused when it reconnects. */
  #dismiss(job: SubmittedJob): void {
    const { state, origin } = job;
    const connection = this.#clients.get(job)?.connection;
    if (connection === undefined) return;
    if (origin.kind === "detached" && state.is === "cancelled") refuse(connection, state.end.reason ?? "");
    connection.onClose();
  }

  /** The counter of IDs may have been unsaved while the file system was full. */
  #nextId(): string {
    const { nextId } = this.#deps;
    let id = nextId();
    while (this.hasRecord(id)) id = nextId();
    return id;
  }

  #add(origin: Omit<JobOrigin, "number">, state: JobState): SubmittedJob {
    this.#count += 1;
    const job = new SubmittedJob(this.#jobDeps, { ...origin, number: this.#count }, state);
    this.#jobs.set(origin.id, job);
    this.#byTicket.set(job.ticket, job);
    if (origin.kind !== "part") this.#byClient.set(origin.pid, job);
    return job;
  }

  #remove(job: SubmittedJob): void {
    const { id, pid } = job.origin;
    if (!this.#jobs.delete(id)) return;
    if (this.#byClient.get(pid) === job) this.#byClient.delete(pid);
    this.#lastEndMs = performance.now();
    if (this.#waiting.size > 0) this.#guard.changed();
  }

  #jobOf({ caller }: LocalConnection): SubmittedJob | undefined {
    const job = this.#byClient.get(caller.pid);
    return job?.origin.uid === caller.uid && !isOver(job.state) ? job : undefined;
  }

  #wholeOf(id: string | undefined, uid: number): string | undefined {
    const job = this.#jobs.get(id ?? "");
    return job?.origin.kind === "build" && job.origin.uid === uid ? id : undefined;
  }

  #changed(job: SubmittedJob): void {
    if (isWaiting(job.state)) this.#waiting.add(job);
    else this.#waiting.delete(job);
    this.#watch.atHome.setAwaited(this.#waiting.size > 0);
    if (this.#waiting.size > 0) this.#guard.changed();
    this.#updateWatch(job);
    this.#notices.changed(job);
  }

  /** An open connection shows that a client is alive, so its process needs no polling. A job at home is watched with its slot. */
  #updateWatch(job: SubmittedJob): void {
    const { state } = job;
    if (state.is === "here") return;
    if (isOver(state) || state.is === "vanished" || this.#clients.has(job)) this.#watch.remove(job);
    else this.#watch.add(job);
  }
}
