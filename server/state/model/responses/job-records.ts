import { z } from "zod";
import { jobOutcomes, jobStates } from "../../../../common/job-records.ts";
import { named, number, text, texts } from "./fields.ts";

export const jobRecordSchema = named(
  "JobRecord",
  "The record of a job of mexec, or of a whole build or list.",
  {
    sequence: number.describe("The number of the record's last change."),
    id: text.describe("The job's ID, as `mps` shows it."),
    uid: number.describe("The user's ID."),
    user: text.describe("The user's name on the home node."),
    command: texts.describe("Only the program's name, unless the caller is an administrator."),
    directory: text.describe("Empty, unless the caller is an administrator."),
    home: text.describe("The machine on which the job was submitted, by its name at that time."),
    nodes: texts.describe("The machines on which the job has run, by their names at that time."),
    state: z.enum(jobStates).describe("The last state that the head knows."),
    submittedAtMs: number.describe("When the job was submitted."),
    startedAtMs: number.optional().describe("When it started."),
    endedAtMs: number.optional().describe("When it ended, or when its lost node last reported."),
    cpuSeconds: number.describe("Its CPU time. A lost or running job may have used more."),
    peakMemoryBytes: number.describe("Its peak memory use, or 0 if that is unknown."),
    outcome: z.enum(jobOutcomes).optional().describe("How it ended."),
    status: number.optional().describe("The exit status."),
    signal: number.optional().describe("The number of the signal that ended the job."),
    reason: text.optional().describe("Why the job was lost or did not start. Only for administrators."),
  },
);
