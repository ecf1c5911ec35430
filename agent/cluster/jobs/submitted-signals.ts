/** Sends the signals of mkill to the jobs that were submitted on this machine. Each function returns why it could not, or undefined. */
import { signalCommand, signalSubmitter, stoppingSignals } from "./home-signals.ts";
import { holdsSlot, isWaiting } from "./job-state.ts";
import { isAlive } from "./processes.ts";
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
  const refusal = `job ${id} now runs as another user`;
  if (state.is === "here") return signalCommand(process, signal, uid) ? undefined : refusal;
  if (stops && state.is !== "build") {
    // The job leaves the queue at once, so that it cannot take the slot of the next job that is stopped.
    job.dispatch({ kind: "stopped", signal });
    if (kind !== "detached") signalSubmitter(process, signal, uid);
    dismiss();
    return undefined;
  }
  if (kind === "detached") return `job ${id} has not started yet`;
  // mpmake and a list pass a signal on themselves.
  return signalSubmitter(process, signal, uid) ? undefined : refusal;
}
