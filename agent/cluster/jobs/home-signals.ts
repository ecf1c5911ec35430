/** Signals the processes of a job at home, whose mexec is their ancestor. */
import { constants } from "node:os";
import { isAlive, type Process, signalProcess, withDescendants } from "./processes.ts";

const { SIGHUP, SIGINT, SIGQUIT, SIGKILL, SIGTERM, SIGCONT, SIGSTOP, SIGTSTP } = constants.signals;

/** `signalsJob`: this mexec passes a signal on to all processes of its job, and not only to the command. */
export type ClientProcess = Process & { signalsJob?: boolean | undefined };

export const stoppingSignals: ReadonlySet<number> = new Set([SIGHUP, SIGINT, SIGQUIT, SIGKILL, SIGTERM]);

/** The limit is for a job that forks faster than its processes are found. */
const mostPasses = 10;

/** Signals the job of `mexec`, which must survive to report its end. Returns false if the command now runs as another user. */
export function signalCommand(mexec: ClientProcess, signal: number, uid: number): boolean {
  const [, command] = withDescendants([mexec]);
  if (command !== undefined && !signalProcess(command, 0, uid) && isAlive(command)) return false;
  const stops = stoppingSignals.has(signal);
  // mexec gives the processes their time to clean up, and knows which of its children belong to the job (agent/native/client/run-parent.c).
  if (command === undefined || (mexec.signalsJob === true && stops && signal !== SIGKILL))
    return signalSubmitter(mexec, signal, uid) || !isAlive(mexec);
  if (stops) signalDescendants(mexec, SIGCONT, uid);
  // The kernel discards SIGTSTP for an orphaned process group, such as that of a detached job.
  signalDescendants(mexec, signal === SIGTSTP ? SIGSTOP : signal, uid);
  // mexec has stopped itself if its command has.
  if (stops || signal === SIGCONT) signalProcess(mexec, SIGCONT, uid);
  return true;
}

/** Signals a process that passes the signal on itself, such as a list. A request to end also continues what is paused. Returns whether it could. */
export function signalSubmitter(submitter: Process, signal: number, uid: number): boolean {
  const isReached = signalProcess(submitter, signal, uid);
  if (stoppingSignals.has(signal))
    for (const process of withDescendants([submitter])) signalProcess(process, SIGCONT, uid);
  return isReached;
}

/** SIGKILL and SIGSTOP also reach the processes that are started meanwhile. After another signal, those may be its handler's. */
function signalDescendants(mexec: Process, signal: number, uid: number): void {
  const reached = new Set([mexec.pid]);
  const passes = signal === SIGKILL || signal === SIGSTOP ? mostPasses : 1;
  for (let pass = 0; pass < passes; pass += 1) {
    const found = withDescendants([mexec]).filter(({ pid }) => !reached.has(pid));
    if (found.length === 0) return;
    for (const process of found) {
      reached.add(process.pid);
      signalProcess(process, signal, uid);
    }
  }
}
