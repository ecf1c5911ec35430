import type { KnownLoad } from "../../../common/contract.ts";
import type { NodeView } from "./choose.ts";
import type { Reply, JobAsk, RunningJob } from "./reserve.ts";
import type { Explanation } from "./why.ts";

/** The member settings that placement needs. The head sends these settings. */
export type PlacementMember = Pick<
  NodeView,
  "id" | "name" | "guests" | "drained" | "jobLimit" | "rootJobs" | "serves" | "architecture"
> & {
  /** True if the node evicts remote jobs, which means that running remote jobs are killed. */
  evicts?: boolean;
  /** Set if an administrator has drained the node. */
  closed?: object;
  role?: "node" | "head";
};

export type PlacementDeps = {
  own: number;
  members: () => readonly PlacementMember[];
  member: (id: number) => PlacementMember | undefined;
  /** Returns a member's last known load, with its age at `nowMs`. */
  load: (id: number, nowMs: number) => KnownLoad | undefined;
  /** Returns the loads of `count` other members, chosen at random. */
  some: (count: number, nowMs: number) => readonly KnownLoad[];
  /**
   * Requests a reservation from a member. The promise rejects if the member is unreachable or does not reply in time.
   */
  ask: (member: number, ask: JobAsk) => Promise<Reply>;
  release: (member: number, reservation: number) => void;
  /** Notifies a member that this node has a slot for one of that member's queues. */
  offer: (member: number, queue: number) => void;
  /** Notifies a member that a queue does not take the slot that the member has offered. */
  decline: (member: number, queue: number) => void;
  knowsUser: (uid: number) => boolean;
  /** Returns whether this node can save the record of a detached job. */
  canAdopt: () => boolean;
  nowMs: () => number;
  /** Returns a random number from 0 to 1. */
  chance: () => number;
  /** Rejects when the signal aborts. */
  sleep: (ms: number, signal: AbortSignal) => Promise<unknown>;
};

/** The result of a placement. `why` builds the table for `mexec --why` on demand. `ahead` is set if a job with
 * `wait` would otherwise wait, and counts the jobs in its queue. `reason` says why no node has taken a job from the head.
 * `isAway`: a permitted node is out of service, as when it is down or drained. */
export type Placed =
  | { kind: "home"; job: RunningJob; reason?: string; why: Explanation }
  | { kind: "node"; member: number; name: string; reservation: number; end: () => void; why: Explanation }
  | { kind: "nowhere"; message: string; ahead?: number; isAway?: boolean; why: Explanation };

export type PlaceOptions = {
  signal: AbortSignal;
  /** The job's program or script. The memory of earlier jobs with the same one is used to estimate this job's memory. */
  command?: string;
  /** Called once if the job has to wait for a node, with a message for the user. `isGuess`: an estimate is a cause. */
  waits?: (line: string, isGuess: boolean) => void;
};

/** This node's job counts and free capacity, which gossip sends to the other members. */
export type LocalJobsReport = {
  jobsGuest: number;
  jobsOwn: number;
  freeSlots: number;
  blocked: boolean;
  draining: boolean;
  memoryOwedMiB: number;
};
