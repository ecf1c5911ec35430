/** Describes how a job has ended, for its record and for its output file. */
import { constants } from "node:os";
import { jobOutcomes } from "../../../common/job-records.ts";
import type { Exit } from "../local/frames.ts";
import type { LocalRequest } from "../local/server.ts";
import type { JobEnd } from "../records/ledger.ts";

/** The exit status after `--timeout`, as that of timeout(1). */
export const timeoutStatus = 124;

export function signalName(number: number): string {
  return Object.entries(constants.signals).find(([, value]) => value === number)?.[0] ?? `signal ${number}`;
}

export function endOfExit({ ended, cpuSeconds, memoryBytes }: Exit): JobEnd {
  const usage = { cpuSeconds, peakMemoryBytes: memoryBytes };
  return ended.by === "signal"
    ? { outcome: "signalled", signal: ended.signal, ...usage }
    : { outcome: "exited", status: ended.status, ...usage };
}

/** Replaces the result of a job that was stopped at its time limit. It may have caught the signal and exited with 0. */
export function timedOut({ signal: _signal, ...end }: JobEnd): JobEnd {
  return { ...end, outcome: "timeout", status: timeoutStatus };
}

/** Reads the request `end` (agent/native/client/own-job.c). Returns undefined if it is invalid. */
export function endOfReport(request: LocalRequest): JobEnd | undefined {
  const count = (name: string, most = Number.MAX_SAFE_INTEGER): number | undefined => {
    const value = request[name];
    return typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= most
      ? value
      : undefined;
  };
  const outcome = jobOutcomes.find((each) => each === request["outcome"]);
  const [status, signal, reason] = [count("status", 255), count("signal", 64), request["reason"]];
  if (outcome === undefined) return undefined;
  return {
    outcome,
    ...(status !== undefined && { status }),
    ...(signal !== undefined && { signal }),
    ...(typeof reason === "string" && { reason }),
    endedAtMs: count("endedAtMs"),
    cpuSeconds: (count("cpuMicroseconds") ?? 0) / 1e6,
    peakMemoryBytes: (count("peakKiB", 2 ** 40) ?? 0) * 1024,
  };
}

/** Returns the line for a detached job's output, if it needs one. agent/native/client/own-job.c writes the same for a job at home. */
export function lastLine(id: string, node: string, end: JobEnd): string | undefined {
  if (end.outcome === "exited" && end.status === 0 && end.reason === undefined) return undefined;
  const what = {
    exited: `exited with status ${end.status}`,
    signalled: `was killed by ${signalName(end.signal ?? 0)}`,
    timeout: "timed out",
    lost: "was lost",
    "not-started": "did not start",
  }[end.outcome];
  return `mexec: job ${id} ${what} on ${node}${end.reason === undefined ? "" : `: ${end.reason}`}`;
}
