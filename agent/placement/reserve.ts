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

/** The state and settings with which this node decides on a reservation request. */
export type Host = {
  /** The load that was last reported to gossip, after the previous call of `report`. */
  load: NodeLoad;
  architecture?: ProcessorArchitecture;
  guests: boolean;
  drained: boolean;
  leaving: boolean;
  jobLimit?: number;
  rootJobs: boolean;
  /** Returns whether the cluster's user policy accepts this user. */
  knowsUser: (uid: number) => boolean;
};

/** A job that this node runs. `end` may be called twice. */
export type RunningJob = {
  needs: JobNeeds;
  /** The ID of the member that submitted the job, which is this node's for a local job. */
  from: number;
  /** The job's memory use at the last measurement. */
  usedMiB: number;
  end: (nowMs: number) => void;
};

type Reserved = { needs: JobNeeds; from: number; untilMs: number };
type Running = PlacedJob & { guest: boolean; job: RunningJob; reported: boolean };

/**
 * A reservation lasts much longer than a round trip, but expires soon enough that a dead submitter does not block a
 * slot.
 */
export const reservationMs = 5000;

/** The maximum number of pending reservations. Only a faulty submitter would cause more. */
const mostReservations = 4096;

/**
 * Tracks the memory and slots that a node has committed: to running jobs and, for a limited time, to jobs that have not
 * arrived yet. Nothing is reserved twice, because a job's full requirement counts from its reservation until it uses
 * it.
 */
export class Reservations {
  readonly #reserved = new Map<number, Reserved>();
  readonly #running = new Set<Running>();
  /** The jobs that have ended since the last load measurement. Earlier ones are merged into one entry. */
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

  /** Cancels a reservation, for example because another node got the job. */
  release(reservation: number, from: number): void {
    if (this.#reserved.get(reservation)?.from === from) this.#reserved.delete(reservation);
  }

  /** Turns a reservation into a running job. Returns undefined if it is unknown, expired or another member's. */
  claim(reservation: number, from: number, nowMs: number): RunningJob | undefined {
    this.#expire(nowMs);
    const reserved = this.#reserved.get(reservation);
    if (reserved === undefined || reserved.from !== from) return undefined;
    this.#reserved.delete(reservation);
    return this.#start(reserved.needs, from, true, nowMs);
  }

  /** Starts a local job, which needs no reservation. */
  startOwn(needs: JobNeeds, own: number, nowMs: number): RunningJob {
    return this.#start(needs, own, false, nowMs);
  }

  /** Returns the number of remote jobs that are running here. */
  get guests(): number {
    return [...this.#running].filter(({ guest }) => guest).length;
  }

  /** Returns the number of reservations whose jobs have not arrived yet. */
  promised(nowMs: number): number {
    this.#expire(nowMs);
    return this.#reserved.size;
  }

  get own(): number {
    return this.#running.size - this.guests;
  }

  /** Returns the measured load, corrected for the jobs that have started, ended or been reserved since. */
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
   * Returns the job counts for gossip. Call it after updating each job's `usedMiB`, and just before reading the free
   * memory. `owedMiB` is reserved by running jobs but not yet used, so it is subtracted from the available memory.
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
