import type { KnownLoad } from "../../common/contract.ts";
import type { NodeView } from "./choose.ts";
import type { Reply, JobAsk, RunningJob } from "./reserve.ts";

/** What the head says of a member, as far as placement needs it. */
export type PlacementMember = Pick<
  NodeView,
  "id" | "name" | "guests" | "drained" | "jobLimit" | "rootJobs" | "serves" | "architecture"
> & {
  /** Whether remote jobs running there are killed. */
  evicts?: boolean;
};

export type PlacementDeps = {
  own: number;
  members: () => readonly PlacementMember[];
  member: (id: number) => PlacementMember | undefined;
  /** By the clock of `nowMs`. */
  load: (id: number, nowMs: number) => KnownLoad | undefined;
  /** Returns the loads of `count` other members, chosen at random. */
  some: (count: number, nowMs: number) => readonly KnownLoad[];
  /** Rejects when the node cannot be reached or does not answer in time. */
  ask: (member: number, ask: JobAsk) => Promise<Reply>;
  release: (member: number, reservation: number) => void;
  knowsUser: (uid: number) => boolean;
  nowMs: () => number;
  /** 0 to 1. */
  chance: () => number;
  /** Rejects when the signal aborts. */
  sleep: (ms: number, signal: AbortSignal) => Promise<unknown>;
};

/** `why`: the table, made when somebody asks for it. */
export type Placed =
  | { kind: "home"; job: RunningJob; why: () => string[] }
  | { kind: "node"; member: number; name: string; reservation: number; end: () => void; why: () => string[] }
  | { kind: "nowhere"; message: string; why: () => string[] };

export type PlaceOptions = {
  signal: AbortSignal;
  /** What the job is, to expect of it what jobs of its name took. */
  command?: string;
  /** Called once, when the job has to wait for a node. */
  waits?: (line: string) => void;
};

/** What gossip takes of placement. */
export type LocalJobsReport = {
  jobsGuest: number;
  jobsOwn: number;
  freeSlots: number;
  blocked: boolean;
  draining: boolean;
  memoryOwedMiB: number;
};
