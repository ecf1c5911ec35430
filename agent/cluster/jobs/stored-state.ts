import type { JobReport } from "../../../common/job-records.ts";
import type { PlaceClaim } from "./held-place.ts";
import type { JobState } from "./job-state.ts";
import type { Process } from "./processes.ts";

/** What the ledger stores of a job that was submitted here, besides its record. `process` is its client. */
export type StoredJob = { state: JobState; process: Process | undefined };

/** The first format of the ledger has these fields in `resume`, in place of a state. */
type FirstFormat = {
  role?: "client" | "command" | "build";
  process?: Process;
  claim?: PlaceClaim;
  sentTo?: string;
};

/** Returns the state in an entry of the ledger, or undefined if it has none. */
export function storedJobOf(record: JobReport, resume: unknown, submitted: unknown): StoredJob | undefined {
  if (submitted !== undefined) return submitted as StoredJob;
  const { role, process, claim, sentTo } = (resume ?? {}) as FirstFormat;
  const progress = { isAccepted: true, hasRun: false };
  if (sentTo !== undefined) {
    // The job was not sent before its submission, and no reservation has the number 0.
    const shipment = { ...progress, node: sentTo, reservation: 0, sentAtMs: record.submittedAtMs };
    return { state: { is: "sent", ...shipment }, process };
  }
  if (role === undefined) return undefined;
  switch (role) {
    case "client":
      return { state: { is: "waiting", cause: { is: "none" }, ...progress }, process };
    case "command":
      return {
        state: { is: "here", claim, startedAtMs: record.startedAtMs ?? record.submittedAtMs },
        process,
      };
    case "build":
      return { state: { is: "build" }, process };
  }
}
