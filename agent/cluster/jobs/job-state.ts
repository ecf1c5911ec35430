/** The states of a job on its home node. The ledger stores them, so a change of their fields needs a step in stored-state.ts. */
import type { JobEnd } from "../records/ledger.ts";
import type { PlaceClaim } from "./held-place.ts";

/** A `build` is mpmake or a list. A `part` is a task or a recipe line, which has no record of its own. */
export type JobKind = "attached" | "detached" | "build" | "part";

/** `isAccepted`: the user of a detached job has got its ID. `hasRun`: the job has lost a node, and its mexec tries again. */
export type Progress = { isAccepted: boolean; hasRun: boolean };

/** The reason why a job has no place. Times are those of `bootClockMs`. */
export type WaitCause =
  /** Placement has not answered yet. */
  | { is: "none" }
  /** A node may take the job later, so it is in a queue of placement. */
  | { is: "queue" }
  /** No node can take the job. `isAway`: one of them may return. */
  | { is: "nodes"; reason: string; isAway: boolean; sinceMs: number }
  /** A detached job must not start while the ledger cannot be saved, because the next agent would start it again. */
  | { is: "ledger" };

/** A job on its way to a node. `stoppedBy` is the signal of an mkill that has come meanwhile. */
export type Shipment = Progress & { node: string; reservation: number; sentAtMs: number; stoppedBy?: number };

/** The state of a job of `--all` on one of its nodes. */
export type RunState = { node: string } & (
  | { is: "placing" | "queued" | "sent" | "running" }
  | { is: "ended"; hasRun: boolean; end: JobEnd }
);

export type JobState =
  | ({ is: "waiting"; cause: WaitCause } & Progress)
  | ({ is: "sent" } & Shipment)
  /** A detached job may or may not have reached its node, which is asked. */
  | ({ is: "unconfirmed" } & Shipment)
  /** mexec runs the job as its child. */
  | { is: "here"; startedAtMs: number; claim?: PlaceClaim | undefined }
  /** A build or a list runs, and takes no slot. */
  | { is: "build" }
  /** An attached job runs on a node. */
  | { is: "remote"; node: string }
  | { is: "all"; runs: readonly RunState[] }
  /** The job has this end, unless its mexec submits it again. */
  | ({ is: "failing"; end: JobEnd } & Progress)
  /** mkill has stopped the job, whose mexec has yet to exit. */
  | { is: "cancelled"; end: JobEnd }
  /** The job has succeeded on its nodes, but its mexec may still fail to write the output. */
  | { is: "delivering"; end: JobEnd }
  /** The client has exited. The job has this end, unless the client's report is still on its way. */
  | { is: "vanished"; end: JobEnd }
  /** The node of a detached job keeps its record now. */
  | { is: "handed-over"; node: string }
  | { is: "ended"; end: JobEnd };

export const newJob: JobState = { is: "waiting", cause: { is: "none" }, isAccepted: false, hasRun: false };

/** Returns true if this machine is no longer responsible for the job. */
export function isOver({ is }: JobState): boolean {
  return is === "ended" || is === "handed-over";
}

/** Returns true if the job is in a queue, or has no node for now. */
export function isWaiting(state: JobState): boolean {
  if (state.is === "all") return state.runs.some(({ is }) => is === "queued");
  return state.is === "waiting" && state.cause.is !== "none";
}

/** Returns true if placement counts the job. */
export function holdsSlot(state: JobState): boolean {
  if (state.is === "all") return state.runs.some(({ is }) => is === "sent" || is === "running");
  return ["sent", "here", "remote", "handed-over"].includes(state.is);
}

export function isAccepted(state: JobState): boolean {
  return "isAccepted" in state && state.isAccepted;
}
