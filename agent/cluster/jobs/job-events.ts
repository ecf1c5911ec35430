/** The inputs and outputs of job-machine.ts. Times are those of `bootClockMs`. */
import type { JobEnd } from "../records/ledger.ts";
import type { PlaceClaim } from "./held-place.ts";
import type { LossCode } from "./job-loss.ts";

/**
 * What a node knows of a detached job that was sent to it. `absent`: the job has not started there, and can no longer do so.
 * `unknown`: the node cannot exclude that it has. `silent`: there was no response.
 */
export type Arrival = "started" | "starting" | "absent" | "unknown" | "silent";

/** These events concern one placement of a job. `node` is absent unless the job was placed on that node alone. */
export type RunEvent =
  | { kind: "queued"; node?: string | undefined }
  | { kind: "nowhere"; node?: string | undefined; reason: string; isAway: boolean; nowMs: number }
  | { kind: "sent"; node: string; reservation: number; nowMs: number }
  | { kind: "started"; node: string }
  /** The node has reported why the job cannot start. */
  | { kind: "failed"; node: string; reason: string }
  | { kind: "exited"; node: string; end: JobEnd }
  /** `isLastTry`: the agent does not place the job again by itself. `retries`: its mexec does so. */
  | { kind: "lost"; node: string; code: LossCode; reason: string; isLastTry: boolean; retries: boolean };

export type JobEvent =
  | RunEvent
  | { kind: "accepted" }
  /** The present state could not be written to the ledger. */
  | { kind: "unsaved"; reason: string }
  | { kind: "placedHere"; node: string; claim: PlaceClaim | undefined; nowMs: number }
  | { kind: "answered"; arrival: Arrival; nowMs: number }
  /** The home node has closed the channel of a job that it has handed over. */
  | { kind: "released" }
  /** The job is to run on all of these nodes. */
  | { kind: "spread"; nodes: readonly string[] }
  /** All runs of `--all` have ended, and this is their summary. */
  | { kind: "finished"; end: JobEnd }
  /** mkill has sent a signal that ends a job. */
  | { kind: "stopped"; signal: number }
  /** The client has submitted the job again. */
  | { kind: "resumed" }
  | { kind: "reported"; end: JobEnd }
  | { kind: "disconnected" }
  | { kind: "clientExited" }
  | { kind: "reportOverdue" }
  /** A new agent has loaded the state. `home` is the name of this machine. */
  | { kind: "agentRestarted"; home: string; isClientAlive: boolean };

export type JobEffect =
  | { kind: "recordStart" | "recordHandOver"; node: string }
  | { kind: "recordEnd"; end: JobEnd }
  /** Asks the node of an unconfirmed job after this delay, and sends `answered`. */
  | { kind: "askNode"; node: string; reservation: number; sentAtMs: number; delayMs: number }
  | { kind: "signalNode"; node: string; signal: number }
  /** Sends `reportOverdue` after this delay. */
  | { kind: "awaitReport"; delayMs: number }
  /** The node of a detached job may have failed, and then cannot write the job's last line. */
  | { kind: "watchForLoss" }
  /** No more events will come. */
  | { kind: "forget" };
