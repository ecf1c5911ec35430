import { bootClockMs } from "../gossip/clock.ts";
import type { JobRecord } from "./job-record.ts";
import { isWaiting, type JobKind, type JobState } from "./job-state.ts";
import { isAlive, usageOf } from "./processes.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** `nowMs` returns Unix time. */
type Deps = { node: () => string; userName: (uid: number) => string; nowMs: () => number };

/** Returns what `mps` shows of a job that was submitted here, or undefined if it shows nothing. */
export function listedJob({ origin, state, waitReason }: SubmittedJob, deps: Deps): JobRecord | undefined {
  const { id, kind, uid, command, process, submittedAtMs } = origin;
  const shown = shownState(state, kind);
  const runs = shown === "running" && process !== undefined && isAlive(process);
  if (shown !== "waiting" && !runs) return undefined;
  const home = deps.node();
  const sinceMs = state.is === "here" ? state.startedAtMs : submittedAtMs;
  return {
    id,
    node: home,
    home,
    uid,
    user: deps.userName(uid),
    command,
    state: runs ? "running" : "waiting",
    startedAtMs: Math.round(deps.nowMs() - (bootClockMs() - sinceMs)),
    ...(runs ? usageOf(process) : { cpuSeconds: 0, memoryBytes: 0 }),
    ...(waitReason !== undefined && { waitReason }),
    ...(state.is === "build" && { submitsJobs: true }),
  };
}

/** A job that runs on a node is listed there. */
function shownState(state: JobState, kind: JobKind): "running" | "waiting" | undefined {
  switch (state.is) {
    case "here":
    case "build":
    case "delivering":
      return "running";
    case "waiting":
    case "sent":
    case "unconfirmed":
    case "all":
      return kind === "detached" || isWaiting(state) ? "waiting" : undefined;
    case "remote":
    case "failing":
    case "cancelled":
    case "vanished":
    case "handed-over":
    case "ended":
      return undefined;
  }
}
