import { bootClockMs } from "../gossip/clock.ts";
import type { JobLedger, JobUsage } from "../records/ledger.ts";
import type { JobConfirmation } from "./confirmation.ts";
import type { ClientProcess } from "./home-signals.ts";
import type { JobEffect, JobEvent } from "./job-events.ts";
import { stepJob } from "./job-machine.ts";
import { JobRuns } from "./job-runs.ts";
import { isOver, type JobKind, type JobState, type WaitCause } from "./job-state.ts";
import { JobTicket } from "./job-ticket.ts";
import type { Process } from "./processes.ts";
import type { RetryLines } from "./retry-lines.ts";
import type { StoredJob } from "./stored-state.ts";

export type JobOrigin = {
  /** It is empty for a recipe line, which gets one from its node. */
  id: string;
  /** The ID of the record that covers the job, which for a part is that of its list or build. It is the value of MEXEC_JOB. */
  recordId: string;
  kind: JobKind;
  /** Its position among the jobs of this agent. */
  number: number;
  uid: number;
  pid: number;
  command: readonly string[];
  /** Undefined if the client has exited or is in a PID namespace that the agent cannot see. */
  process: ClientProcess | undefined;
  /** The job of mexecd that has submitted this detached one, which has left its control group since. */
  hostedIn?: { key: string; top: Process } | undefined;
  /** The time of its submission, by `bootClockMs`. */
  submittedAtMs: number;
};

export type JobDeps = {
  /** This machine's name. */
  node: () => string;
  ledger: JobLedger;
  lines: RetryLines;
  confirmation: Pick<JobConfirmation, "ask" | "signal">;
  /** Is called after each change of the state. */
  onChange: (job: SubmittedJob) => void;
  onForget: (job: SubmittedJob) => void;
  /** Is called for a detached job whose node may have failed. */
  onOutOfSight: (job: SubmittedJob) => void;
};

/** The ledger is saved when a job has run this long, so that the job keeps its record and its slot if the agent is killed. */
const saveMs = 20;

/** A job that was submitted on this machine. It saves the states of job-machine.ts, and carries out its effects. */
export class SubmittedJob {
  readonly origin: JobOrigin;
  readonly ticket = new JobTicket();
  readonly runs = new JobRuns(this);
  readonly #deps: JobDeps;
  readonly #observers: (() => void)[] = [];
  #state: JobState;
  #saveTimer: NodeJS.Timeout | undefined;

  constructor(deps: JobDeps, origin: JobOrigin, state: JobState) {
    this.#deps = deps;
    this.origin = origin;
    this.#state = state;
  }

  get state(): JobState {
    return this.#state;
  }

  /** Returns why the job waits, unless it only waits for its turn. */
  get waitReason(): string | undefined {
    const state = this.#state;
    if (state.is === "unconfirmed") return `${state.node} has not confirmed that it has got the job`;
    if (state.is !== "waiting") return undefined;
    switch (state.cause.is) {
      case "nodes":
        return state.cause.reason;
      case "ledger":
        return this.#deps.ledger.failure;
      case "queue": {
        const blocked = this.ticket.blocked?.();
        return blocked?.isAway === true ? blocked.message : undefined;
      }
      case "none":
        return undefined;
    }
  }

  /** Returns the new state. */
  dispatch(event: JobEvent): JobState {
    const before = this.#state;
    const { state, effects } = stepJob(before, event, this.origin.kind);
    this.#state = state;
    // The end of a record drops its state, so that needs no write of its own.
    if (state !== before && !isOver(state)) this.store();
    for (const effect of effects) this.#perform(effect);
    if (state === before) return state;
    if (isOver(state)) clearTimeout(this.#saveTimer);
    if (!isHeldUp(state)) this.#deps.lines.leave(this);
    this.#deps.onChange(this);
    for (const observer of this.#observers.splice(0)) observer();
    return this.#state;
  }

  /** Returns true if the job may be sent to a node now. A detached one stays here unless the next agent would know of that. */
  depart(node: string, reservation: number): boolean {
    if (this.#state.is !== "waiting" && this.#state.is !== "all") return false;
    this.dispatch({ kind: "sent", node, reservation, nowMs: bootClockMs() });
    const reason = this.origin.kind === "detached" ? this.#deps.ledger.failure : undefined;
    if (reason !== undefined) this.dispatch({ kind: "unsaved", reason });
    return reason === undefined;
  }

  /** Resolves when a job that is held up may be placed again. Jobs with the same `line` have the same nodes and needs. */
  async pause(line: string): Promise<void> {
    const { lines, ledger } = this.#deps;
    const cause = (): WaitCause["is"] => (this.#state.is === "waiting" ? this.#state.cause.is : "none");
    if (cause() === "nodes") await lines.pause(this, line);
    while (cause() === "ledger" && ledger.failure !== undefined) await lines.pause(this, "ledger");
  }

  /** Resolves when the state meets a condition. */
  async until(isMet: (state: JobState) => boolean): Promise<void> {
    while (!isMet(this.#state)) await new Promise<void>((resolve) => void this.#observers.push(resolve));
  }

  /** Gives the state to the ledger, which saves that of a detached job at once. */
  store(): void {
    const { id, kind, process } = this.origin;
    if (kind !== "part") this.#deps.ledger.setState(id, { state: this.#state, process } satisfies StoredJob);
  }

  /** Adds what a run on a node has used to the record. */
  add(usage: JobUsage): void {
    this.#deps.ledger.add(this.origin.recordId, usage);
  }

  /** Returns the value with which a node takes over the record of a detached job. */
  handover(): unknown {
    return this.#deps.ledger.ticket(this.origin.id);
  }

  #perform(effect: JobEffect): void {
    const { node, ledger, confirmation, onForget, onOutOfSight } = this.#deps;
    const { id, recordId, kind, uid } = this.origin;
    switch (effect.kind) {
      case "recordStart":
        if (kind !== "part") this.#saveTimer ??= setTimeout(() => ledger.save(), saveMs).unref();
        return ledger.start(recordId, effect.node);
      case "recordHandOver":
        // A migratable job that starts here has taken over its record already.
        return effect.node === node() ? undefined : ledger.handOver(id, effect.node);
      case "recordEnd":
        return ledger.end(id, effect.end);
      case "askNode": {
        const ask = async (): Promise<void> => {
          const arrival = await confirmation.ask(id, effect);
          this.dispatch({ kind: "answered", arrival, nowMs: bootClockMs() });
        };
        return void setTimeout(() => void ask(), effect.delayMs).unref();
      }
      case "signalNode":
        return confirmation.signal(effect.node, { job: id, signal: effect.signal, uid });
      case "awaitReport":
        return void setTimeout(() => this.dispatch({ kind: "reportOverdue" }), effect.delayMs).unref();
      case "watchForLoss":
        return onOutOfSight(this);
      case "forget":
        return onForget(this);
    }
  }
}

function isHeldUp(state: JobState): boolean {
  return state.is === "waiting" && (state.cause.is === "nodes" || state.cause.is === "ledger");
}
