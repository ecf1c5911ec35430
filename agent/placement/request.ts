import type { JobArchitecture } from "../../common/architecture.ts";

/** What is asked of the cluster for one job. */
export type PlacementRequest = {
  /** Processors it keeps busy, 1 or more. */
  cores: number;
  /** What it will need, as its user says or as jobs of its command took before; absent: nobody knows. */
  memoryMiB?: number;
  /** Names of the only nodes to consider; absent: all. */
  nodes?: readonly string[];
  /** The default is the architecture of the home node. */
  architecture?: JobArchitecture;
  /** The best node even when home would do. */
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

/** `prefer`: home where it is as good; `avoid`: home only when nobody else takes the job, which never waits for a slot. */
export type HomeRule = "prefer" | "allow" | "avoid";

/** Memory to count for a job of which nobody knows: a compiler on an ordinary file. */
export const unknownJobMiB = 128;

export type JobNeeds = { cores: number; memoryMiB: number };

export function needsOf(request: Pick<PlacementRequest, "cores" | "memoryMiB">): JobNeeds {
  return { cores: Math.max(1, request.cores), memoryMiB: request.memoryMiB ?? unknownJobMiB };
}

/** Why a node is not given a job; `unheard`: its load is not known. */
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

/** For people: after the name of the node. */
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

/** Reasons that may pass by themselves while somebody waits. */
export const passingRefusals: ReadonlySet<Refusal> = new Set([
  "unheard",
  "silent",
  "full",
  "memory",
  "swapping",
]);
