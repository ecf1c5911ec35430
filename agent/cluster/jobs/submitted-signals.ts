/** Sends the signals of mkill to the jobs that were submitted on this machine. Each function returns why it could not, or undefined. */
import { killRemainingLater, signalCommand, stoppingSignals } from "./home-signals.ts";
import { holdsSlot, isOver, isWaiting } from "./job-state.ts";
import { isAlive, type Process, signalProcess } from "./processes.ts";
import type { SubmittedJob } from "./submitted-job.ts";

/** `dismiss` ends the request of the job's client, if that is connected. */
export function signalSubmitted(job: SubmittedJob, signal: number, dismiss: () => void): string | undefined {
  const { state } = job;
  const { id, uid, kind, process } = job.origin;
  const stops = stoppingSignals.has(signal);
  const isAway = state.is !== "here" && holdsSlot(state) && !(stops && isWaiting(state));
  if (isAway || (stops && state.is === "unconfirmed")) {
    // The job must not be placed again if it turns out that it has not reached its node.
    if (stops) job.dispatch({ kind: "stopped", signal });
    if (isAway) job.runs.signal(signal);
    return undefined;
  }
  if (process === undefined || !isAlive(process)) return `job ${id} not found`;
  if (state.is === "here") return signalAtHome(job, process, signal);
  if (stops && state.is !== "build") {
    // The job leaves the queue at once, so that it cannot take the slot of the next job that is stopped.
    job.dispatch({ kind: "stopped", signal });
    if (kind !== "detached") signalProcess(process, signal, uid);
    dismiss();
    return undefined;
  }
  if (kind === "detached") return `job ${id} has not started yet`;
  // mpmake and a list pass a signal on themselves.
  return signalProcess(process, signal, uid) ? undefined : `job ${id} now runs as another user`;
}

function signalAtHome(job: SubmittedJob, process: Process, signal: number): string | undefined {
  const { id, uid } = job.origin;
  const reached = signalCommand(process, signal, uid);
  if (reached === undefined) return `job ${id} now runs as another user`;
  if (stoppingSignals.has(signal)) void job.until(isOver).then(() => killRemainingLater(reached, uid));
  return undefined;
}
