import type { JobArchitecture } from "../../common/architecture.ts";

/** The requirements of one job. */
export type PlacementRequest = {
  /** The number of cores that the job keeps busy, at least 1. */
  cores: number;
  /** The memory that the job needs, from its user or from earlier jobs of its command. It is absent if unknown. */
  memoryMiB?: number;
  /** The names of the permitted nodes. If absent, all nodes are permitted. */
  nodes?: readonly string[];
  /** The default is the architecture of the home node. */
  architecture?: JobArchitecture;
  /** If true, the best node is chosen even if the home node is good enough. */
  best: boolean;
  uid: number;
  home: HomeRule;
  /** `never`: the job gets a free slot or none. `now`: it starts at once, even if all slots are in use. Absent: it waits for a slot. */
  wait?: "never" | "now";
  ticket?: Ticket;
  /** Set by placement for a job that cannot wait. */
  exceeds?: Excess;
};

/** The slot limits that a job may exceed: only the default one, or also the one that the administrator has set. */
export type Excess = "default" | "any";

/** Identifies a job through all its placements. */
export type Ticket = {
  /** Set by the first placement, so that a job that is placed again keeps its position among the waiting jobs. */
  order?: number;
  /** Whether a running job may be unable to finish until this one starts. */
  readonly isNeeded: boolean;
  /** Resolves when `isNeeded` becomes true. */
  readonly needed: Promise<void>;
};

/**
 * `prefer` uses the home node if it is about as good. `avoid` uses it only if no other node accepts, and never waits
 * for a slot.
 */
export type HomeRule = "prefer" | "allow" | "avoid";

/** The memory that is assumed for an unknown job: about what a compiler needs for an ordinary file. */
export const unknownJobMiB = 128;

export type JobNeeds = { cores: number; memoryMiB: number };

export function needsOf(request: Pick<PlacementRequest, "cores" | "memoryMiB">): JobNeeds {
  return { cores: Math.max(1, request.cores), memoryMiB: request.memoryMiB ?? unknownJobMiB };
}

/** The reasons why a node gets no job. `unheard` means that its load is not known. */
export type Refusal =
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
  | "architecture";

/** The text of each refusal, which follows the node's name in messages. */
export const refusalText: Readonly<Record<Refusal, string>> = {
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
};

/** The refusals that are temporary, so that a job may wait for them to end. */
export const passingRefusals: ReadonlySet<Refusal> = new Set([
  "unheard",
  "silent",
  "full",
  "memory",
  "swapping",
]);
