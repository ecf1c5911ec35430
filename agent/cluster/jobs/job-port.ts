import type { JobLoss } from "./job-loss.ts";

/** The submitter's handle to a running job, local or remote. */
export type JobPort = { send: (type: number, payload: Uint8Array) => void; kill: () => void };

/** `frame`: as they come from the job. `lost`: no more comes, and the job is no more. */
export type JobListener = {
  frame: (type: number, payload: Uint8Array) => void;
  lost: (loss: JobLoss) => void;
};
