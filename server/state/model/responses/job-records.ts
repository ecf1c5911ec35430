import { z } from "zod";
import { jobOutcomes, jobStates } from "../../../../common/job-records.ts";
import { named, number, text, texts } from "./fields.ts";

export const jobRecordSchema = named(
  "JobRecord",
  "The record of a job of mexec, or of a whole build or list.",
  {
    sequence: number.describe("The number of the record's last change."),
    id: text,
    uid: number,
    user: text,
    command: texts.describe("Only the program's name, unless the caller is an administrator."),
    directory: text.describe("Empty, unless the caller is an administrator."),
    home: text.describe("The machine on which the job was submitted, by its name at that time."),
    nodes: texts.describe("The machines on which the job has run, by their names at that time."),
    state: z.enum(jobStates),
    submittedAtMs: number,
    startedAtMs: number.optional(),
    endedAtMs: number.optional(),
    cpuSeconds: number,
    peakMemoryBytes: number,
    outcome: z.enum(jobOutcomes).optional(),
    status: number.optional().describe("The exit status."),
    signal: number.optional().describe("The number of the signal that ended the job."),
    reason: text.optional().describe("Why the job was lost or did not start. Only for administrators."),
  },
);
