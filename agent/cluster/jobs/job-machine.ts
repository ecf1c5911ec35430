/**
 * The life of a job on its home node, as a pure state machine. submitted-job.ts saves each state and carries out the effects.
 * An event that means nothing in a state leaves it unchanged, because messages can be late.
 */
import type { JobEnd } from "../records/ledger.ts";
import { signalName } from "./job-end.ts";
import type { JobEffect, JobEvent, RunEvent } from "./job-events.ts";
import { holdsSlot, type JobKind, type JobState, type WaitCause, type Progress } from "./job-state.ts";
import { hasAnyRun, stepRun } from "./run-machine.ts";

export type JobStep = { state: JobState; effects: readonly JobEffect[] };

type State<Name extends JobState["is"]> = Extract<JobState, { is: Name }>;

/** A job that has begun to wait goes on for this long while no node can take it. A detached one has no limit while nodes are away. */
const patienceMs = 60_000;

/** A node is asked about an unconfirmed job at this interval, and for this long. */
const confirmation = { retryMs: 1000, limitMs: 600_000 };

/** The time that the report of a job's end gets after its process has exited. It takes longer if it has waited for this agent. */
const reportMs = { usual: 3000, afterRestart: 10_000 };

/** Only SIGKILL keeps a process that runs a job from reporting its end. */
const killed: JobEnd = { outcome: "signalled", signal: 9 };

const abandoned: JobEnd = { outcome: "not-started", reason: "its mexec has exited" };

export function stepJob(state: JobState, event: JobEvent, kind: JobKind): JobStep {
  if (event.kind === "agentRestarted") return afterRestart(state, event, kind);
  return stepOf(state, event, kind) ?? to(state);
}

/** Returns undefined if the event changes nothing. */
function stepOf(state: JobState, event: JobEvent, kind: JobKind): JobStep | undefined {
  switch (state.is) {
    case "waiting":
      return whileWaiting(state, event, kind);
    case "sent":
      return whileSent(state, event, kind);
    case "unconfirmed":
      return whileUnconfirmed(state, event);
    case "here":
    case "build":
      if (event.kind === "started") return to(state, { kind: "recordStart", node: event.node });
      if (event.kind === "reported") return ended(event.end);
      if (event.kind !== "clientExited") return undefined;
      return kind === "part" ? ended(killed) : vanished(killed, reportMs.usual);
    case "remote":
      return whileRemote(event, kind);
    case "all":
      return whileEverywhere(state, event);
    case "failing":
      return event.kind === "resumed" ? waiting(state) : withoutPlace(state, state.end, event, kind);
    case "cancelled":
      return event.kind === "reported" || isGone(event, kind) ? ended(state.end) : undefined;
    case "delivering":
      if (event.kind === "stopped") return cancelled(event.signal, true);
      if (event.kind === "reported") return ended({ ...event.end, ...usageAndTimesOf(state.end) });
      return event.kind === "disconnected" || event.kind === "clientExited" ? ended(state.end) : undefined;
    case "vanished":
      if (event.kind === "reported") return ended(event.end);
      return event.kind === "reportOverdue" ? ended(state.end) : undefined;
    case "handed-over":
      if (event.kind === "lost") return to(state, { kind: "watchForLoss" }, { kind: "forget" });
      return ["exited", "failed", "released"].includes(event.kind)
        ? to(state, { kind: "forget" })
        : undefined;
    case "ended":
      return undefined;
  }
}

function whileWaiting(state: State<"waiting">, event: JobEvent, kind: JobKind): JobStep | undefined {
  const { isAccepted, hasRun } = state;
  if (event.kind === "queued") return waiting(state, { is: "queue" });
  if (event.kind === "nowhere") return withoutNodes(state, event, kind);
  if (event.kind === "accepted") return to({ ...state, isAccepted: true });
  if (event.kind === "resumed") return waiting(state);
  // The client has run the job, but the previous agent could not save that.
  if (event.kind === "reported" && kind === "detached") return ended(event.end);
  if (event.kind === "placedHere")
    return to(
      { is: "here", claim: event.claim, startedAtMs: event.nowMs },
      { kind: "recordStart", node: event.node },
    );
  if (event.kind === "spread")
    return to({ is: "all", runs: event.nodes.map((node) => ({ node, is: "placing" })) });
  if (event.kind !== "sent") return withoutPlace(state, hasRun ? killed : abandoned, event, kind);
  const { node, reservation, nowMs } = event;
  return to({ is: "sent", node, reservation, sentAtMs: nowMs, isAccepted, hasRun });
}

/** Handles what can end a job that runs nowhere. `end` applies if its client exits without a report. */
function withoutPlace(progress: Progress, end: JobEnd, event: JobEvent, kind: JobKind): JobStep | undefined {
  if (event.kind === "stopped") return cancelled(event.signal, progress.hasRun);
  if (event.kind === "reported") return event.end.outcome === "not-started" ? ended(event.end) : undefined;
  return isGone(event, kind) ? ended(end) : undefined;
}

/** Only the client of a part cannot connect again. */
function isGone(event: JobEvent, kind: JobKind): boolean {
  return event.kind === "clientExited" || (event.kind === "disconnected" && kind === "part");
}

function withoutNodes(
  state: State<"waiting">,
  { reason, isAway, nowMs }: Extract<JobEvent, { kind: "nowhere" }>,
  kind: JobKind,
): JobStep {
  const { cause, isAccepted, hasRun } = state;
  // A list waits for nodes by itself.
  const hasWaited = kind !== "part" && (isAccepted || cause.is !== "none");
  const hasNoLimit = kind === "detached" && isAway;
  const sinceMs = cause.is === "nodes" && !hasNoLimit ? cause.sinceMs : nowMs;
  if (!hasWaited || nowMs - sinceMs >= patienceMs)
    return failing(state, { outcome: hasRun ? "lost" : "not-started", reason });
  return waiting(state, { is: "nodes", reason, isAway, sinceMs });
}

function unsaved(progress: Progress, reason: string): JobStep {
  if (progress.isAccepted) return waiting(progress, { is: "ledger" });
  return failing(progress, { outcome: "not-started", reason });
}

function whileSent(state: State<"sent">, event: JobEvent, kind: JobKind): JobStep | undefined {
  const { node } = state;
  if (event.kind === "unsaved") return unsaved(state, event.reason);
  if (event.kind === "stopped") return to({ ...state, stoppedBy: event.signal });
  if (event.kind === "started")
    return kind === "detached"
      ? to({ is: "handed-over", node }, { kind: "recordHandOver", node })
      : to({ is: "remote", node }, { kind: "recordStart", node });
  // The client of a detached job first writes the line in the output file.
  if (event.kind === "failed" && kind === "detached")
    return failing(state, { outcome: "not-started", reason: event.reason });
  if (event.kind !== "lost") return whileRemote(event, kind);
  if (event.code === "broken")
    return kind === "detached" ? unconfirmed({ ...state, is: "unconfirmed" }, 0) : whileRemote(event, kind);
  if (state.isAccepted || !event.isLastTry) return notArrived(state);
  return failing(state, { outcome: state.hasRun ? "lost" : "not-started", reason: event.reason });
}

function whileUnconfirmed(state: State<"unconfirmed">, event: JobEvent): JobStep | undefined {
  const { node, stoppedBy } = state;
  if (event.kind === "accepted") return to({ ...state, isAccepted: true });
  if (event.kind === "stopped") return to({ ...state, stoppedBy: event.signal });
  if (event.kind !== "answered") return undefined;
  const lost = (reason: string): JobStep => {
    const { state: next, effects } = ended({ outcome: "lost", reason });
    return to(next, ...effects, { kind: "watchForLoss" });
  };
  switch (event.arrival) {
    case "started":
      return to(
        { is: "handed-over", node },
        { kind: "recordHandOver", node },
        ...(stoppedBy === undefined ? [] : [{ kind: "signalNode", node, signal: stoppedBy } as const]),
        { kind: "watchForLoss" },
        { kind: "forget" },
      );
    case "absent":
      return notArrived(state);
    case "unknown":
      return lost(`it was sent to ${node}, which cannot tell whether it has started`);
    case "starting":
      return unconfirmed(state, confirmation.retryMs);
    case "silent":
      if (event.nowMs - state.sentAtMs < confirmation.limitMs)
        return unconfirmed(state, confirmation.retryMs);
      return lost(`it was sent to ${node}, which has not responded since; it may have started`);
  }
}

function notArrived(state: State<"sent" | "unconfirmed">): JobStep {
  return state.stoppedBy === undefined ? waiting(state) : cancelled(state.stoppedBy, state.hasRun);
}

function whileRemote(event: JobEvent, kind: JobKind): JobStep | undefined {
  // A migratable job starts again on each node to which it moves.
  if (event.kind === "started")
    return to({ is: "remote", node: event.node }, { kind: "recordStart", node: event.node });
  if (event.kind === "exited") return kind === "attached" ? delivered(event.end) : ended(event.end);
  if (event.kind === "failed") return ended({ outcome: "not-started", reason: event.reason });
  if (event.kind !== "lost") return undefined;
  const end: JobEnd = { outcome: "lost", reason: event.reason };
  return event.retries ? failing({ isAccepted: false, hasRun: true }, end) : ended(end);
}

function whileEverywhere(state: State<"all">, event: JobEvent): JobStep | undefined {
  const { runs } = state;
  if (event.kind === "finished") return delivered(event.end);
  if (event.kind === "stopped")
    return holdsSlot(state) || hasAnyRun(runs) ? undefined : cancelled(event.signal, false);
  if (event.kind === "clientExited")
    return holdsSlot(state) ? undefined : ended(hasAnyRun(runs) ? killed : abandoned);
  if (!isRunEvent(event)) return undefined;
  const index = runs.findIndex(({ node }) => node === event.node);
  const run = runs[index];
  if (run === undefined) return undefined;
  const next: JobState = { is: "all", runs: runs.with(index, stepRun(run, event)) };
  return event.kind === "started" ? to(next, { kind: "recordStart", node: event.node }) : to(next);
}

function isRunEvent(event: JobEvent): event is RunEvent {
  return ["queued", "nowhere", "sent", "started", "failed", "exited", "lost"].includes(event.kind);
}

/** The channels to the nodes and the connection of the client have closed. */
function afterRestart(
  state: JobState,
  { home, isClientAlive }: Extract<JobEvent, { kind: "agentRestarted" }>,
  kind: JobKind,
): JobStep {
  const lost: JobEnd = { outcome: "lost", reason: `the agent on ${home} was restarted` };
  switch (state.is) {
    case "waiting":
      // The state of an attached job is saved with a delay, so it may have started since.
      if (kind !== "detached") return ended(lost);
      if (!isClientAlive) return vanished(abandoned, reportMs.afterRestart);
      return waiting({ ...state, isAccepted: true });
    case "sent":
    case "unconfirmed":
      if (kind !== "detached" || state.node === home) return ended(lost);
      return unconfirmed({ ...state, is: "unconfirmed", isAccepted: true }, 0);
    case "here":
    case "build":
      return isClientAlive ? to(state) : vanished(lost, reportMs.afterRestart);
    case "remote":
    case "all":
      return ended(lost);
    case "vanished":
      return vanished(state.end, reportMs.afterRestart);
    case "failing":
    case "cancelled":
    case "delivering":
      return to(state);
    case "handed-over":
      return to(state, { kind: "recordHandOver", node: state.node }, { kind: "forget" });
    case "ended":
      return ended(state.end);
  }
}

function to(state: JobState, ...effects: JobEffect[]): JobStep {
  return { state, effects };
}

function waiting({ isAccepted, hasRun }: Progress, cause: WaitCause = { is: "none" }): JobStep {
  return to({ is: "waiting", cause, isAccepted, hasRun });
}

function unconfirmed(state: State<"unconfirmed">, delayMs: number): JobStep {
  const { node, reservation, sentAtMs } = state;
  return to(state, { kind: "askNode", node, reservation, sentAtMs, delayMs });
}

function failing({ isAccepted, hasRun }: Progress, end: JobEnd): JobStep {
  return to({ is: "failing", end, isAccepted, hasRun });
}

function cancelled(signal: number, hasRun: boolean): JobStep {
  const reason = `cancelled with ${signalName(signal)}`;
  return to({ is: "cancelled", end: { outcome: hasRun ? "signalled" : "not-started", signal, reason } });
}

function vanished(end: JobEnd, delayMs: number): JobStep {
  return to({ is: "vanished", end }, { kind: "awaitReport", delayMs });
}

/** A success counts only when the client has written the output. */
function delivered(end: JobEnd): JobStep {
  return end.outcome === "exited" && end.status === 0 ? to({ is: "delivering", end }) : ended(end);
}

function ended(end: JobEnd): JobStep {
  return to({ is: "ended", end }, { kind: "recordEnd", end }, { kind: "forget" });
}

function usageAndTimesOf({
  outcome: _outcome,
  status: _status,
  reason: _reason,
  ...rest
}: JobEnd): Partial<JobEnd> {
  return rest;
}
