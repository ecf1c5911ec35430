import type { JobArchitecture } from "../../../common/architecture.ts";

/** The requirements of one job. */
export type PlacementRequest = {
  /** The number of cores that the job keeps busy, at least 1. */
  cores: number;
  /** True if the user has declared the cores, which are then reserved against other such jobs. */
  reservesCores?: boolean | undefined;
  /** The memory that the user has declared. */
  memoryMiB?: number | undefined;
  /** Placement fills this in from earlier jobs of the same script, unless the user has declared the memory. */
  guess?: { memoryMiB: number; script: number };
  /** True if the job was started by a running job, which may own the very cores that it would wait for. */
  isNested?: boolean | undefined;
  /** True if the job's node must keep its record. */
  isDetached?: boolean | undefined;
  /** The names of the permitted nodes. If absent, all nodes are permitted. */
  nodes?: readonly string[] | undefined;
  /** The processor architecture that the job requires. The default is that of the home node. */
  architecture?: JobArchitecture | undefined;
  /** If true, the best node is chosen even if the home node is good enough. */
  best: boolean;
  uid: number;
  home: HomeRule;
  /**
   * What to do if all slots are in use. `never`: only report that the job would wait. `now`: start the job anyway. If absent, the
   * job waits for a slot.
   */
  wait?: "never" | "now" | undefined;
  ticket?: Ticket | undefined;
  /** The slot limits that the job may exceed. Placement fills this in for a job that must start at once. */
  exceeds?: Excess;
  /** Placement fills this in for a job that waits if no node accepts it. */
  turn?: Turn;
  /** The nodes that are to keep space for the waiting job. Placement fills this in. */
  holdsOn?: ReadonlySet<number>;
  /** Placement sets this for a job that waits neither for reserved cores nor for what is kept for older jobs. */
  isUrgent?: boolean;
  /** Placement sets this while it looks for another machine than a drained home node or the head. */
  leavesHome?: "draining" | "head";
};

/**
 * What a node needs to serve waiting jobs in order. `queue` identifies the job's queue on its home node. `waitedMs` is
 * the time since the job's submission; it is a duration because the clocks of two machines cannot be compared.
 */
export type Turn = { queue: number; waitedMs: number };

/**
 * Which limits on the number of jobs per node may be exceeded. `default`: only the built-in limit. `any`: also a limit
 * that the administrator has configured.
 */
export type Excess = "default" | "any";

/** Returns true if a job that has found no place must wait for its nodes, although the head could run it. */
export function outlastsAbsence(
  { ticket }: Pick<PlacementRequest, "ticket">,
  { isAway }: { isAway?: boolean },
): boolean {
  return ticket?.awaitsNodes === true && isAway === true;
}

/** The state of a job that is kept if the job has to be placed more than once. */
export type Ticket = {
  /**
   * The job's position in the order of submission. The number is assigned at the first placement, so a job that is
   * placed again keeps its position in the queue.
   */
  order?: number;
  /** The time of the first placement, by the clock of placement. */
  submittedAtMs?: number;
  /** Returns why the job's queue does not move at present. Placement sets it when the job begins to wait. */
  blocked?: () => { message: string; isAway: boolean } | undefined;
  /** Placement sets this once a detached job from the head has waited for a busy node. The job then also waits while the nodes are away. */
  awaitsNodes?: boolean;
  /**
   * True if a running job depends on this job, for example through a pipe. The running job may be unable to finish
   * until this job starts.
   */
  readonly isNeeded: boolean;
  /** Resolves when `isNeeded` becomes true. */
  readonly needed: Promise<void>;
};

/**
 * How placement treats the home node, where the job was submitted. `prefer`: use the home node if it is about as good
 * as the best node, but the head only if no node can ever run the job. `allow`: treat the home node like any other node,
 * because the user has named it. `avoid`: use the home node only if no other node accepts the job, and never queue the job.
 */
export type HomeRule = "prefer" | "allow" | "avoid";

/**
 * The memory that is assumed for a job whose requirement is unknown: about what a compiler needs for an ordinary file.
 */
export const unknownJobMiB = 128;

export type JobNeeds = {
  /** The load that the job is expected to add. */
  cores: number;
  memoryMiB: number;
  /** The cores that the user has declared. */
  reservedCores?: number;
  /** True if the user has declared `memoryMiB`. */
  reservesMemory?: boolean;
  /** Identifies the user and script if `memoryMiB` is an estimate above `unknownJobMiB`. */
  script?: number;
};

export function needsOf(
  request: Pick<PlacementRequest, "cores" | "reservesCores" | "memoryMiB" | "guess">,
): JobNeeds {
  const { memoryMiB, guess } = request;
  const cores = Math.max(1, request.cores);
  const needs: JobNeeds = { cores, memoryMiB: memoryMiB ?? guess?.memoryMiB ?? unknownJobMiB };
  if (request.reservesCores === true) needs.reservedCores = cores;
  if (memoryMiB !== undefined) needs.reservesMemory = true;
  else if (guess !== undefined && guess.memoryMiB > unknownJobMiB) needs.script = guess.script;
  return needs;
}

/** An estimate is at most this fraction of the memory that the largest permitted node has for jobs. */
export const mostOfNode = 0.75;

/** The reasons why a node cannot accept a job. `refusalText` below explains each one. */
export type PlacementRefusal =
  | "unheard"
  | "silent"
  | "dead"
  | "left"
  | "blocked"
  | "draining"
  | "leaving"
  | "full"
  | "memory"
  | "swapping"
  | "user"
  | "architecture"
  | "small"
  | "cores"
  | "held"
  | "unsaved"
  | "head";

/** The text of each refusal, which follows the node's name in messages. */
export const refusalText: Readonly<Record<PlacementRefusal, string>> = {
  unheard: "has not reported its load",
  silent: "has not reported its load recently",
  dead: "is dead",
  left: "has left the cluster",
  blocked: "does not accept remote jobs",
  draining: "is drained",
  leaving: "is shutting down",
  full: "has no free job slot",
  memory: "does not have enough free memory",
  swapping: "is low on memory and swapping",
  user: "does not accept jobs from this user",
  architecture: "has another architecture",
  small: "has too few cores",
  cores: "does not have enough unreserved cores",
  held: "keeps its free cores or memory for an older job",
  unsaved: "cannot save the records of detached jobs, as when its /run is full",
  head: "is the head, which runs only the jobs that no node can run",
};

/** The refusals of a node that is out of service. It may return, but the time is unknown. */
export const absences: ReadonlySet<PlacementRefusal> = new Set([
  "unheard",
  "silent",
  "dead",
  "left",
  "blocked",
  "draining",
  "leaving",
  "unsaved",
]);

/** The refusals that are temporary. A job that gets one of them may wait and try again. */
export const passingRefusals: ReadonlySet<PlacementRefusal> = new Set([
  "unheard",
  "silent",
  "full",
  "memory",
  "swapping",
  "cores",
  "held",
  "unsaved",
]);
