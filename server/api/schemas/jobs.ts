import { z } from "zod";
import { diskContentSchema, rebootReportSchema } from "../../http/agent/node-schemas.ts";
import type { JobStatusResponse } from "../../model/job-rules.ts";
import type { WipeDisksResponse } from "../../model/wipe-orders.ts";
import { schemaFor } from "../schema-for.ts";
import { flag, number, optionalNumber, phase, text } from "./fields.ts";

const drain = z.strictObject({ atMs: number, by: text, evicts: flag }).exactOptional();

export const nodeJobs = z.strictObject({
  drained: drain,
  rebooting: drain,
  blocked: z.literal(true).exactOptional(),
  limit: optionalNumber,
  guests: optionalNumber,
  connections: optionalNumber,
  settled: flag.exactOptional(),
  slurmJobs: z.union([number, z.literal("unknown")]).exactOptional(),
  reboot: rebootReportSchema.exactOptional(),
});

export const nodeJobRulesSchema = nodeJobs.extend({ name: text, phase, bootId: optionalNumber });

export const jobRulesSchema = schemaFor<JobStatusResponse>()(
  z.strictObject({
    running: flag,
    nodes: z.array(nodeJobRulesSchema),
  }),
);

export const wipeDisksSchema = schemaFor<WipeDisksResponse>()(
  z.strictObject({ node: text, dryRun: flag, cancelled: flag, disks: z.array(diskContentSchema) }),
);
