import { randomUUID } from "node:crypto";
import type { JobReport } from "../../../common/job-records.ts";

/** Returns an agent's report of a job that has failed on `n1`. */
export function jobReport(fields: Partial<JobReport> = {}): JobReport {
  return {
    id: "n1:1",
    uid: 1000,
    user: "ada",
    command: ["/opt/simulate", "secret"],
    directory: "/home/ada",
    home: "n1",
    nodes: ["n1"],
    state: "ended",
    submittedAtMs: -3000,
    startedAtMs: -2000,
    endedAtMs: -1000,
    cpuSeconds: 1,
    peakMemoryBytes: 4096,
    outcome: "exited",
    status: 3,
    key: randomUUID(),
    handovers: 0,
    detached: true,
    ...fields,
  };
}
