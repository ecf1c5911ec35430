import type { RecordedJob } from "../../../common/job-records.ts";
import { listFromHead } from "../head/head-socket.ts";

/** Returns a user's records from the API, also those of jobs that have not ended. */
export const recordsOfUser = (socket: string, user: string): Promise<RecordedJob[]> =>
  listFromHead(socket, `/api/v1/jobs?user=${user}&limit=500`);

/** Returns how a job has ended, such as `exited 3`, `signalled 9` or `lost`, or else its state. */
export function outcomeOf({ state, outcome, status, signal }: RecordedJob): string {
  if (outcome === "exited") return `exited ${status}`;
  return outcome === "signalled" ? `signalled ${signal}` : (outcome ?? state);
}

/** Returns a sorted line for each record, with which two views of the same records can be compared. */
export const summaryOf = (records: readonly RecordedJob[]): string[] =>
  records
    .map((job) => `${job.id} ${job.command.join(" ")}: ${outcomeOf(job)} on ${job.nodes.join()}`)
    .toSorted();
