import { canRun, type JobArchitecture, type ProcessorArchitecture } from "../../../common/architecture.ts";
import { slotLimit } from "./choose.ts";
import {
  type Estimate,
  estimateOf,
  fits,
  headroomMiB,
  type NodeLoad,
  type PlacedJob,
  strained,
  traceOf,
} from "./estimate.ts";
import {
  type Excess,
  type JobNeeds,
  mostOfNode,
  type PlacementRefusal,
  type Turn,
  unknownJobMiB,
} from "./request.ts";
import {
  type Applicant,
  type Capacity,
  type Entry,
  type RemoteQueue,
  type Spare,
  Waitlist,
} from "./waitlist.ts";

/**
 * A request to reserve capacity for a job. If `architecture` is absent, the job requires the architecture of the
 * requesting member.
 */
export type JobAsk = JobNeeds & {
  uid: number;
  architecture?: JobArchitecture;
  exceeds?: Excess;
  turn?: Turn;
  /** If the job is refused, the node is to keep space for it (waitlist.ts). */
  holds?: boolean;
  /** The job waits neither for reserved cores nor for what is kept for older jobs. */
  isUrgent?: boolean;
  /** The node must keep the job's record. */
  isDetached?: boolean;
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
  /** Returns whether the record of a detached job can be saved. */
  canAdopt: () => boolean;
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

/** `sinceMs`: when the job was submitted. `reportedMiB`: its memory use at the last report, if it was in one. */
type Committed = { needs: JobNeeds; from: number; sinceMs: number; reportedMiB?: number };
type Reserved = Committed & { untilMs: number };
type Running = Committed & PlacedJob & { guest: boolean; job: RunningJob };

/** A job with an estimate does not wait for jobs that together have less than this fraction of that estimate. */
const minorShare = 0.25;

/**
 * How long a reservation is valid. This is much longer than a network round trip, but short enough that a crashed
 * submitter does not block a slot for long.
 */
export const reservationMs = 5000;

/** The maximum number of pending reservations. Only a broken submitter would cause more. */
const mostReservations = 4096;

/**
 * Tracks the memory, cores and slots that this node has committed to running jobs, and to reservations for jobs that have
 * not arrived yet. A job's declared memory counts as used from the moment of its reservation, even before the job
 * allocates it. The same memory is therefore never given to two jobs. An estimate counts in that way only against jobs
 * of the same script.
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
  /** The memory that the last report includes for jobs that have ended since. */
  #endedMiB = 0;
  #last = 0;
  /** Called when a job has ended. */
  onEnd: () => void = () => undefined;

  /**
   * Reserves capacity for a job, or returns the reason for rejecting the job. The reservation expires after
   * `reservationMs`.
   */
  ask(ask: JobAsk, from: number, host: Host, nowMs: number): Reply {
    const estimate = this.estimate(host.load, nowMs);
    const job = { ...ask, from, isOwn: false };
    const refusal = ruleRefusal(ask, host) ?? this.#refusal(job, host, estimate, nowMs);
    this.waitlist.record(job, refusal, nowMs);
    if (refusal !== undefined) return { kind: "refused", refusal, estimate };
    this.#last = (this.#last % 0xffff_ffff) + 1;
    this.#reserved.set(this.#last, { ...committed(ask, from, nowMs), untilMs: nowMs + reservationMs });
    return { kind: "accepted", reservation: this.#last, estimate };
  }

  /** Returns why a job that was submitted here cannot start here now, if it cannot. It changes nothing. */
  ownRefusal(ask: JobAsk, own: number, host: Host, nowMs: number): PlacementRefusal | undefined {
    return this.#refusal({ ...ask, from: own, isOwn: true }, host, this.estimate(host.load, nowMs), nowMs);
  }

  /** Returns the queue to which a free slot must now be offered, if there is one. */
  nextOffer(host: Host, nowMs: number): RemoteQueue | undefined {
    return this.waitlist.nextOffer(this.#capacity(host, this.estimate(host.load, nowMs), nowMs));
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
    return this.#start(reserved, true, nowMs);
  }

  /** Records the start of a job that needs no reservation: a local one, or a `guest` that runs already. */
  startOwn(job: JobNeeds & { turn?: Turn }, from: number, nowMs: number, guest = false): RunningJob {
    return this.#start(committed(job, from, nowMs), guest, nowMs);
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
    const unreported = this.#committed().filter(({ reportedMiB }) => reportedMiB === undefined);
    const memoryMiB = sum(unreported, ({ needs }) => sharedMiB(needs));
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
    this.#endedMiB = 0;
    for (const running of this.#running) {
      running.reportedMiB = running.job.usedMiB;
      owedMiB += takenMiB(running) - running.reportedMiB;
    }
    if (this.#ended.length > 1) this.#ended = [traceOf(this.#ended)];
    return { guests: this.guests, own: this.own, owedMiB };
  }

  #committed(): Committed[] {
    return [...this.#running, ...this.#reserved.values()];
  }

  #refusal(
    job: Applicant & JobAsk,
    host: Host,
    estimate: Estimate,
    nowMs: number,
  ): PlacementRefusal | undefined {
    return (
      this.#lack(job, host, estimate) ?? this.waitlist.refusal(job, this.#capacity(host, estimate, nowMs))
    );
  }

  #capacity(host: Host, estimate: Estimate, nowMs: number): Capacity {
    return {
      nowMs,
      hasRoom: (entry) => this.#lack(entry, host, estimate) === undefined,
      spareBeside: (entry) => this.#spareBeside(entry, host.load),
    };
  }

  #lack(job: Applicant & { exceeds?: Excess }, host: Host, estimate: Estimate): PlacementRefusal | undefined {
    const { isOwn, reservedCores, exceeds } = job;
    if (reservedCores !== undefined && reservedCores > estimate.cores) return "small";
    const limit = slotLimit(estimate.cores, isOwn ? undefined : host.jobLimit, exceeds);
    if ((isOwn ? this.own : estimate.jobsGuest) >= limit) return "full";
    if (!isOwn && this.#reserved.size >= mostReservations) return "full";
    if (!isOwn && strained(host.load)) return "swapping";
    const waitsForCores = reservedCores !== undefined && job.isUrgent !== true;
    if (waitsForCores && reservedCores + coresOf(this.#committed()) > estimate.cores) return "cores";
    if (job.script !== undefined) return this.#fitsEstimated(job, estimate) ? undefined : "memory";
    // Low memory never keeps a job of unknown size from its home node. Without a cluster, it would start there too.
    return (isOwn && job.reservesMemory !== true) || fits(estimate, job) ? undefined : "memory";
  }

  /**
   * An estimate may never fit, because the system and files in RAM use memory too. A node that is large enough therefore
   * also accepts the job if the end of its other jobs would free little.
   */
  #fitsEstimated(job: JobNeeds, estimate: Estimate): boolean {
    const jobs = this.#committed();
    const sizeMiB = ({ needs, reportedMiB = 0 }: Committed): number =>
      Math.max(
        reportedMiB,
        needs.reservesMemory === true || needs.script === job.script ? needs.memoryMiB : 0,
      );
    const owedMiB = sum(jobs, (each) => Math.max(0, sizeMiB(each) - takenMiB(each)));
    if (fits(estimate, { ...job, memoryMiB: job.memoryMiB + owedMiB })) return true;
    const roomMiB = estimate.memoryTotalMiB - headroomMiB(estimate.memoryTotalMiB);
    const isLargeEnough = job.memoryMiB <= roomMiB * mostOfNode;
    const isNearlyEmpty = sum(jobs, sizeMiB) < job.memoryMiB * minorShare;
    return isLargeEnough && isNearlyEmpty && fits(estimate, { ...job, memoryMiB: unknownJobMiB });
  }

  /** Returns what a waiting job and the younger jobs that have passed it will leave when the older ones have ended. */
  #spareBeside(waiting: Entry, load: NodeLoad): Spare {
    const jobs = this.#committed();
    const reported = jobs.filter(({ reportedMiB }) => reportedMiB !== undefined);
    const withoutJobsMiB = load.memoryAvailableMiB + sum(reported, takenMiB) + this.#endedMiB;
    const roomMiB = Math.min(withoutJobsMiB, load.memoryTotalMiB) - headroomMiB(load.memoryTotalMiB);
    const leftMiB = waiting.reservesMemory === true ? roomMiB - waiting.memoryMiB : Infinity;
    // A job that would not even fit on the empty node must not keep it idle.
    if (leftMiB < 0) return { cores: Infinity, memoryMiB: Infinity };
    const younger = jobs.filter(({ sinceMs }) => sinceMs > waiting.sinceMs);
    const cores = load.cores - (waiting.reservedCores ?? -Infinity) - coresOf(younger);
    return { cores, memoryMiB: leftMiB - sum(younger, takenMiB) };
  }

  #start({ needs, from, sinceMs }: Committed, guest: boolean, nowMs: number): RunningJob {
    const end = (endedAtMs: number): void => {
      if (!this.#running.delete(running)) return;
      this.#ended.push({ ...running, endedAtMs });
      if (running.reportedMiB !== undefined) this.#endedMiB += takenMiB(running);
      this.onEnd();
    };
    const job: RunningJob = { needs, from, usedMiB: 0, end };
    const running: Running = { ...needs, needs, from, sinceMs, startedAtMs: nowMs, guest, job };
    this.#running.add(running);
    return job;
  }

  #expire(nowMs: number): void {
    for (const [id, { untilMs }] of this.#reserved) if (untilMs <= nowMs) this.#reserved.delete(id);
  }
}

function ruleRefusal(ask: JobAsk, host: Host): PlacementRefusal | undefined {
  if (ask.architecture !== undefined && !canRun(host, ask.architecture)) return "architecture";
  if (host.leaving) return "leaving";
  if (host.drained) return "draining";
  if (!host.guests) return "blocked";
  if (!host.knowsUser(ask.uid) || (ask.uid === 0 && !host.rootJobs)) return "user";
  return ask.isDetached === true && !host.canAdopt() ? "unsaved" : undefined;
}

function committed(job: JobNeeds & { turn?: Turn }, from: number, nowMs: number): Committed {
  return { needs: job, from, sinceMs: nowMs - (job.turn?.waitedMs ?? 0) };
}

/** Returns the memory that a job keeps from all others before it has allocated any. */
function sharedMiB({ memoryMiB, script }: JobNeeds): number {
  return script === undefined ? memoryMiB : Math.min(memoryMiB, unknownJobMiB);
}

/** Returns what the free memory of an estimate lacks because of this job. */
function takenMiB({ needs, reportedMiB = 0 }: Committed): number {
  return Math.max(sharedMiB(needs), reportedMiB);
}

function coresOf(jobs: readonly Committed[]): number {
  return sum(jobs, ({ needs }) => needs.reservedCores ?? 0);
}

function sum<T>(items: readonly T[], value: (item: T) => number): number {
  return items.reduce((total, item) => total + value(item), 0);
}
