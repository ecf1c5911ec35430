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
import type { Excess, JobNeeds, PlacementRefusal, Turn } from "./request.ts";
import { type RemoteQueue, Waitlist } from "./waitlist.ts";

/**
 * A request to reserve capacity for a job. If `architecture` is absent, the job requires the architecture of the
 * requesting member.
 */
export type JobAsk = JobNeeds & {
  uid: number;
  architecture?: JobArchitecture;
  exceeds?: Excess;
  turn?: Turn;
};

/**
 * The reply to a reservation request. `estimate` is the node's load without the new job; the requester uses the
 * estimate to compare the nodes that replied.
 */
export type Reply =
  | { kind: "accepted"; reservation: number; estimate: Estimate }
  | { kind: "refused"; refusal: PlacementRefusal; estimate: Estimate };

/** This node's state and settings, which determine whether it accepts a reservation request. */
export type Host = {
  /**
   * This node's most recently measured load. It must have been measured after the last call of `Reservations.report`,
   * because the memory of the jobs in that report is assumed to be subtracted already.
   */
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

/** A job that is running on this node. It is safe to call `end` more than once. */
export type RunningJob = {
  needs: JobNeeds;
  /** The ID of the member that submitted the job. For a local job, it is this node's ID. */
  from: number;
  /** The job's memory use at the last measurement. */
  usedMiB: number;
  end: (nowMs: number) => void;
};

type Reserved = { needs: JobNeeds; from: number; untilMs: number };
type Running = PlacedJob & { guest: boolean; job: RunningJob; reported: boolean };

/**
 * How long a reservation is valid. This is much longer than a network round trip, but short enough that a crashed
 * submitter does not block a slot for long.
 */
export const reservationMs = 5000;

/** The maximum number of pending reservations. Only a broken submitter would cause more. */
const mostReservations = 4096;

/**
 * Tracks the memory and slots that this node has committed to running jobs, and to reservations for jobs that have not
 * arrived yet. A job's full memory requirement counts as used from the moment of its reservation, even before the job
 * allocates it. The same memory is therefore never given to two jobs.
 */
export class Reservations {
  readonly waitlist = new Waitlist();
  readonly #reserved = new Map<number, Reserved>();
  readonly #running = new Set<Running>();
  /**
   * The jobs that have ended. They are kept because the measured load is a moving average, which still includes part of
   * their CPU use. Each call of `report` merges these jobs into one entry.
   */
  #ended: PlacedJob[] = [];
  #last = 0;

  /**
   * Reserves capacity for a job, or returns the reason for rejecting the job. The reservation expires after
   * `reservationMs`.
   */
  ask(ask: JobAsk, from: number, host: Host, nowMs: number): Reply {
    this.#expire(nowMs);
    const estimate = this.estimate(host.load, nowMs);
    const refusal = this.waitlist.admit(ask, from, {
      refusal: this.#refusal(ask, host, estimate),
      estimate,
      nowMs,
    });
    if (refusal !== undefined) return { kind: "refused", refusal, estimate };
    this.#last = (this.#last % 0xffff_ffff) + 1;
    const { cores, memoryMiB } = ask;
    this.#reserved.set(this.#last, { needs: { cores, memoryMiB }, from, untilMs: nowMs + reservationMs });
    return { kind: "accepted", reservation: this.#last, estimate };
  }

  /** Returns the queue to which a free slot must now be offered, if there is one. */
  nextOffer(host: Host, nowMs: number): RemoteQueue | undefined {
    const estimate = this.estimate(host.load, nowMs);
    const isFull = estimate.jobsGuest >= slotLimit(estimate.cores, host.jobLimit);
    return isFull ? undefined : this.waitlist.nextOffer(estimate, nowMs);
  }

  /** Cancels a reservation, for example because another node got the job. */
  release(reservation: number, from: number): void {
    if (this.#reserved.get(reservation)?.from === from) this.#reserved.delete(reservation);
  }

  /**
   * Turns a reservation into a running job. Returns undefined if the reservation is unknown, has expired or belongs to
   * another member.
   */
  claim(reservation: number, from: number, nowMs: number): RunningJob | undefined {
    this.#expire(nowMs);
    const reserved = this.#reserved.get(reservation);
    if (reserved === undefined || reserved.from !== from) return undefined;
    this.#reserved.delete(reservation);
    return this.#start(reserved.needs, from, true, nowMs);
  }

  /** Records the start of a local job, which needs no reservation. */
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

  /**
   * Returns the measured load, corrected for reservations and for the jobs that have started or ended since the
   * measurement.
   */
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
   * Returns the job counts that gossip sends to the other members. Call this after updating each job's `usedMiB`, and
   * just before reading the free memory. `owedMiB` is the memory that running jobs have reserved but not yet used. The
   * caller must subtract `owedMiB` from the available memory.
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

  #refusal(ask: JobAsk, host: Host, estimate: Estimate): PlacementRefusal | undefined {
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
