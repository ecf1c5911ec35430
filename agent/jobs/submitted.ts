import { frame } from "../local/frames.ts";
import type { LocalConnection } from "../local/native.ts";
import { type LocalRequest, refuse } from "../local/server.ts";
import { DeadlockGuard } from "./deadlocks.ts";
import type { Placer } from "./placer.ts";
import type { HeldPlace } from "./host.ts";
import type { JobRecord } from "./job-record.ts";
import { ProcessWatch } from "./process-watch.ts";
import {
  isAlive,
  orphansOf,
  type Process,
  readProcess,
  signalProcess,
  usageOf,
  withDescendants,
} from "./processes.ts";
import type { Place } from "./sending.ts";
import { type JobOrigin, SubmittedJob } from "./submitted-job.ts";

export type SubmittedDeps = {
  /** This machine's name. */
  node: () => string;
  /** Returns a number that no other job on this machine has. */
  nextNumber: () => number;
  userName: (uid: number) => string;
  /** Unix time. */
  nowMs: () => number;
};

/** A shorter wait is not worth a message. */
const noticeMs = 200;

/** SIGHUP, SIGINT, SIGQUIT, SIGKILL and SIGTERM. */
const stoppingSignals: ReadonlySet<number> = new Set([1, 2, 3, 9, 15]);
const sigkill = 9;

/** The time that the processes of a stopped job get to clean up after its main process has exited. */
const graceMs = 1000;

/** The longest command that a job list shows, in characters. */
const commandLimit = 2000;

/** Tracks the jobs that were submitted on this machine. It lists and signals those that mexecd does not run: waiting jobs, jobs at home and builds. */
export class SubmittedJobs {
  readonly #deps: SubmittedDeps;
  readonly #jobs = new Map<number, SubmittedJob>();
  readonly #watch = new ProcessWatch();
  readonly #guard = new DeadlockGuard(() =>
    [...this.#jobs.values()].filter(({ waiting, running }) => waiting + running > 0),
  );
  #waiting = 0;
  #lastEndMs = -Infinity;

  constructor(deps: SubmittedDeps) {
    this.#deps = deps;
  }

  /** Returns the ticket for a client's placement requests. The job is tracked while it has placements. */
  create(
    { caller }: LocalConnection,
    origin: Pick<JobOrigin, "command" | "detached" | "notify">,
  ): SubmittedJob {
    const process = readProcess(caller.pid);
    return new SubmittedJob({ ...origin, number: this.#deps.nextNumber(), uid: caller.uid, process });
  }

  idOf({ origin }: SubmittedJob): string {
    return `${this.#deps.node()}:${origin.number}`;
  }

  /** Wraps a placer so that it keeps the state of each ticket's job up to date. */
  tracking(place: Placer): Placer {
    return async (request, options) => {
      // The slot of a job that has just ended must be free for this one.
      this.#watch.check();
      const job = request.ticket;
      if (!(job instanceof SubmittedJob)) return await place(request, options);
      this.#jobs.set(job.origin.number, job);
      job.placements += 1;
      let endWait: (() => void) | undefined;
      const waits = (line: string): void => void (endWait ??= this.#beginWait(job, line));
      try {
        const placed = await place(request, { ...options, waits });
        this.#hold(job, placed);
        return placed;
      } finally {
        endWait?.();
        this.#release(job);
      }
    };
  }

  /** Records that the client becomes the job, and frees the slot when that process has ended. */
  runAtHome(job: SubmittedJob, place: HeldPlace): void {
    const { process } = job.origin;
    if (process === undefined) return place.end();
    job.role = "command";
    job.sinceMs = performance.now();
    this.#watch.watch({ process: () => job.origin.process ?? process, place });
  }

  /** Serves `detach`, with which a client reports the child that runs its detached job. */
  detach(connection: LocalConnection, request: LocalRequest): void {
    const { pid, uid } = connection.caller;
    const job = this.#jobs.get(Number(String(request["job"]).split(":").at(-1)));
    const child = Number.isInteger(request["pid"]) ? readProcess(Number(request["pid"])) : undefined;
    if (job?.role !== "command" || job.origin.uid !== uid || job.origin.process?.pid !== pid)
      return refuse(connection, "the caller has no such job");
    // A child that has already exited needs no watching: the job ends with the client.
    if (child?.parent === pid) job.origin.process = child;
    connection.send(frame.done, Uint8Array.of(0));
    connection.hangUp();
  }

  /** Lists the client as a build, which takes no slot, until the returned function is called. */
  addBuild(connection: LocalConnection, commandLine: string): () => void {
    const command = commandLine.slice(0, commandLimit).split(" ");
    const job = this.create(connection, { command, detached: false });
    job.role = "build";
    this.#jobs.set(job.origin.number, job);
    return () => this.#remove(job);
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
    const node = this.#deps.node();
    return [...this.#jobs.values()].flatMap((job) => {
      const { uid, command, process } = job.origin;
      const runs = job.role !== "client" && process !== undefined && isAlive(process);
      if (!runs && job.waiting === 0) return [];
      return {
        id: this.idOf(job),
        node,
        home: node,
        uid,
        user: userName(uid),
        command,
        state: runs ? "running" : "waiting",
        startedAtMs: Math.round(nowMs() - (performance.now() - job.sinceMs)),
        ...(runs ? usageOf(process) : { cpuSeconds: 0, memoryBytes: 0 }),
      };
    });
  }

  has(number: number): boolean {
    return this.#jobs.has(number);
  }

  /** Sends a signal to a job for the user `sender`. Returns why not, or undefined. */
  signal(number: number, signal: number, sender: number): string | undefined {
    const job = this.#jobs.get(number);
    const process = job?.origin.process;
    const id = `${this.#deps.node()}:${number}`;
    if (job === undefined || process === undefined || !isAlive(process)) return `job ${id} not found`;
    const { uid } = job.origin;
    if (sender !== 0 && sender !== uid)
      return `job ${id} belongs to another user (${this.#deps.userName(uid)})`;
    // mexec and mpmake pass a signal on themselves.
    const targets = job.role === "command" ? withDescendants([process, ...orphansOf(process)]) : [process];
    const [reachedJob] = targets.map((target) => signalProcess(target, signal, uid));
    if (reachedJob === false && isAlive(process)) return `job ${id} now runs as another user`;
    if (job.role === "command" && stoppingSignals.has(signal))
      job.onEnd = () => void setTimeout(killRemaining, graceMs, targets, uid).unref();
    return undefined;
  }

  /** Returns the function that ends the wait. */
  #beginWait(job: SubmittedJob, line: string): () => void {
    const notice = (): void => {
      job.origin.notify?.(`${line} (job ${this.idOf(job)})`);
      job.origin.notify = undefined;
    };
    const timer = job.origin.notify && setTimeout(notice, noticeMs);
    const count = (change: number): void => {
      job.waiting += change;
      this.#waiting += change;
      this.#watch.setAwaited(this.#waiting > 0);
      this.#changed();
    };
    count(1);
    return () => {
      clearTimeout(timer);
      count(-1);
    };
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
    this.#remove(job);
    job.onEnd();
  }

  #remove({ origin }: SubmittedJob): void {
    this.#jobs.delete(origin.number);
    this.#lastEndMs = performance.now();
  }

  #changed(): void {
    if (this.#waiting > 0) this.#guard.changed();
  }
}

/** On another node, mexecd kills the processes that outlive a job. */
function killRemaining(processes: readonly Process[], uid: number): void {
  for (const process of withDescendants(processes)) signalProcess(process, sigkill, uid);
}
