import { canRun, type JobArchitecture, type ProcessorArchitecture } from "../../common/architecture.ts";
import { slotLimit } from "./choose.ts";
import {
  type Estimate,
  estimateOf,
  fits,
  type NodeLoad,
  type PlacedJob,
  strained,
  traceOf,
} from "./estimate.ts";
import type { Excess, JobNeeds, Refusal } from "./request.ts";

/** Without `architecture`, the job needs that of the member that asks. */
export type JobAsk = JobNeeds & { uid: number; architecture?: JobArchitecture; exceeds?: Excess };

/** `estimate`: what the node is like before this job, so that the requester can compare several replies. */
export type Reply =
  | { kind: "accepted"; reservation: number; estimate: Estimate }
  | { kind: "refused"; refusal: Refusal; estimate: Estimate };

/** What this node says of itself when it is asked. */
export type Host = {
  /** As it was last told to gossip, in the call of `told` before. */
  load: NodeLoad;
  architecture?: ProcessorArchitecture;
  guests: boolean;
  drained: boolean;
  leaving: boolean;
  jobLimit?: number;
  rootJobs: boolean;
  /** Whether the cluster's rule knows this user. */
  knowsUser: (uid: number) => boolean;
};

/** A job that this node runs. `end` may be called twice. */
export type RunningJob = {
  needs: JobNeeds;
  /** Member that sent it; its own id for the node's own. */
  from: number;
  /** What it has taken, as far as somebody has looked. */
  usedMiB: number;
  end: (nowMs: number) => void;
};

type Reserved = { needs: JobNeeds; from: number; untilMs: number };
type Running = PlacedJob & { guest: boolean; job: RunningJob; reported: boolean };

/** Much longer than the way back and forth, short enough that who died in between costs nobody a slot. */
export const reservationMs = 5000;

/** Reservations and ended jobs that one may wait to be looked at: more would be somebody's mistake. */
const mostReservations = 4096;

/**
 * What a node has promised: memory and places, to jobs that are on their way (for a limited time) and to those that run. What has been
 * promised to one job is never promised to another: a job's whole need counts from the promise on, until it has taken it.
 */
export class Reservations {
  readonly #reserved = new Map<number, Reserved>();
  readonly #running = new Set<Running>();
  /** Ended since the load was last measured, and before as one. */
  #ended: PlacedJob[] = [];
  #last = 0;

  /** Reserves capacity for a job for five seconds, or returns the reason for rejecting it. */
  ask(ask: JobAsk, from: number, host: Host, nowMs: number): Reply {
    this.#expire(nowMs);
    const estimate = this.estimate(host.load, nowMs);
    const refusal = this.#refusal(ask, host, estimate);
    if (refusal !== undefined) return { kind: "refused", refusal, estimate };
    this.#last = (this.#last % 0xffff_ffff) + 1;
    const { cores, memoryMiB } = ask;
    this.#reserved.set(this.#last, { needs: { cores, memoryMiB }, from, untilMs: nowMs + reservationMs });
    return { kind: "accepted", reservation: this.#last, estimate };
  }

  /** Somebody else got the job. */
  release(reservation: number, from: number): void {
    if (this.#reserved.get(reservation)?.from === from) this.#reserved.delete(reservation);
  }

  /** The job has come: it runs from now on. Undefined: there is no such promise (any more). */
  claim(reservation: number, from: number, nowMs: number): RunningJob | undefined {
    this.#expire(nowMs);
    const reserved = this.#reserved.get(reservation);
    if (reserved === undefined || reserved.from !== from) return undefined;
    this.#reserved.delete(reservation);
    return this.#start(reserved.needs, from, true, nowMs);
  }

  /** The node's own job: it asks nobody. */
  startOwn(needs: JobNeeds, own: number, nowMs: number): RunningJob {
    return this.#start(needs, own, false, nowMs);
  }

  /** Jobs of others that run here. */
  get guests(): number {
    return [...this.#running].filter(({ guest }) => guest).length;
  }

  /** Places that are promised to jobs on their way. */
  promised(nowMs: number): number {
    this.#expire(nowMs);
    return this.#reserved.size;
  }

  get own(): number {
    return this.#running.size - this.guests;
  }

  /** The node as it is now: its load as measured, with what has been started, ended and promised since. */
  estimate(load: NodeLoad, nowMs: number): Estimate {
    this.#expire(nowMs);
    const promised = [...this.#reserved.values()].map(({ needs }) => ({ ...needs, startedAtMs: nowMs }));
    const jobs = [...this.#running, ...this.#ended, ...promised];
    const unreported = [...this.#running].filter(({ reported }) => !reported).map(({ job }) => job.needs);
    const memoryMiB = [...unreported, ...promised].reduce((sum, needs) => sum + needs.memoryMiB, 0);
    return {
      ...estimateOf(load, jobs, nowMs),
      memoryFreeMiB: Math.max(0, load.memoryAvailableMiB - memoryMiB),
      jobsGuest: this.guests + this.#reserved.size,
    };
  }

  /**
   * For gossip, called right before the free memory is read (and after `usedMiB` of the jobs was): `owedMiB` is still to be taken by jobs that
   * run, so it is subtracted from the memory reported as available.
   */
  report(): { guests: number; own: number; owedMiB: number } {
    let owedMiB = 0;
    for (const running of this.#running) {
      running.reported = true;
      owedMiB += Math.max(0, running.memoryMiB - running.job.usedMiB);
    }
    if (this.#ended.length > 1) this.#ended = [traceOf(this.#ended)];
    return { guests: this.guests, own: this.own, owedMiB };
  }

  #refusal(ask: JobAsk, host: Host, estimate: Estimate): Refusal | undefined {
    if (ask.architecture !== undefined && !canRun(host, ask.architecture)) return "architecture";
    if (host.leaving) return "leaving";
    if (host.drained) return "draining";
    if (!host.guests) return "blocked";
    if (!host.knowsUser(ask.uid) || (ask.uid === 0 && !host.rootJobs)) return "user";
    if (estimate.jobsGuest >= slotLimit(estimate.cores, host.jobLimit, ask.exceeds)) return "full";
    if (this.#reserved.size >= mostReservations) return "full";
    if (strained(host.load)) return "swapping";
    return fits(estimate, ask) ? undefined : "memory";
  }

  #start(needs: JobNeeds, from: number, guest: boolean, nowMs: number): RunningJob {
    const end = (endedAtMs: number): void => {
      if (!this.#running.delete(running)) return;
      this.#ended.push({ ...running, endedAtMs });
    };
    const job: RunningJob = { needs, from, usedMiB: 0, end };
    const running: Running = { ...needs, startedAtMs: nowMs, guest, job, reported: false };
    this.#running.add(running);
    return job;
  }

  #expire(nowMs: number): void {
    for (const [id, { untilMs }] of this.#reserved) if (untilMs <= nowMs) this.#reserved.delete(id);
  }
}
