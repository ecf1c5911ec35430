import { z } from "zod";
import { AppError } from "../lib/errors.ts";
import { imageArchitectures } from "../model/image-architecture.ts";
import type { ApplyRequest, PlanRequest, RollbackRequest } from "../model/plan-responses.ts";
import type {
  CollectImagesRequest,
  PromoteImageRequest,
  RemoveImageRequest,
  RollbackImageRequest,
} from "../model/responses.ts";
import type { JobRulesRequest } from "../model/job-rules.ts";
import type { WipeDisksRequest } from "../model/wipe-orders.ts";
import type { AddNodesFlags, GroupFlags, UpdateNodesFlags } from "./flag-requests.ts";

// Parameters of the versioned routes.

export const nameSchema = z.strictObject({ name: z.string() });

export const rangeFilterSchema = z.strictObject({
  range: z
    .string()
    .min(1)
    .exactOptional()
    .describe("A node range, such as `n[01-16]` or `@compute`. Default: all."),
});

export const beforeFilter = z.int().min(1).exactOptional().describe("Return only items with a lower number.");

// Query parameters of the unversioned routes. An empty or repeated one counts as absent, and unknown ones are ignored.

const queryText = z.string().min(1).optional().catch(undefined);
const queryFlag = z
  .unknown()
  .transform((value) => value === "1")
  .optional();

/** Number of events or history entries returned when the request sets no limit. */
export const defaultLimit = 100;

function parseLimit(value: unknown): number | undefined {
  if (value === undefined) return undefined;
  const limit = Number(value);
  if (Number.isInteger(limit) && limit >= 1 && limit <= 100_000) return limit;
  throw new AppError("invalid", "limit must be an integer from 1 to 100000");
}

export const rangeQuerySchema = z.object({ range: queryText });
export const eventsQuerySchema = z.object({
  range: queryText,
  limit: queryText.transform(parseLimit).optional(),
});
export const historyQuerySchema = z.object({ limit: z.unknown().transform(parseLimit).optional() });
export const clusterQuerySchema = z.object({ secrets: queryFlag });

// Path parameters.

export const subjectPathSchema = z.object({ subject: z.string() });
export const namePathSchema = z.object({ name: z.string() });

// Bodies. These schemas check only the shape; the services validate the values and report all errors together.

const text = z.string().max(100_000);
const texts = z.array(text).max(10_000);
export const dryRun = z.boolean().exactOptional().describe("Validate and report, but change nothing.");
const settings = {
  image: text.exactOptional(),
  loader: text.exactOptional(),
  kernelArguments: texts.exactOptional(),
  options: texts.exactOptional(),
  settings: texts.exactOptional(),
  dryRun,
};
const identifiers = {
  macs: texts.exactOptional(),
  uuid: text.exactOptional(),
  clientIds: texts.exactOptional(),
  relayPort: text.exactOptional(),
};

export const wipeFields = { disks: texts.exactOptional(), cancel: z.boolean().exactOptional(), dryRun };

export const wipeRequestSchema: z.ZodType<WipeDisksRequest> = z.strictObject({ node: text, ...wipeFields });

export const jobRulesRequestSchema: z.ZodType<JobRulesRequest> = z.strictObject({
  range: text,
  change: z.discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal(["drain", "reboot"]), now: z.boolean() }),
    z.strictObject({ kind: z.literal(["undrain", "cancel-reboot"]) }),
    z.strictObject({ kind: z.literal("block") }),
    z.strictObject({ kind: z.literal("unblock") }),
    z.strictObject({ kind: z.literal("limit"), limit: z.int().min(0).nullable() }),
  ]),
  dryRun,
});

export const addNodesFlagsSchema: z.ZodType<AddNodesFlags> = z.strictObject({
  range: text,
  ...identifiers,
  ip: text.exactOptional(),
  groups: texts.exactOptional(),
  fromDiscovered: z.union([texts, z.literal(true)]).exactOptional(),
  ...settings,
});

export const updateNodesFlagsSchema: z.ZodType<UpdateNodesFlags> = z.strictObject({
  range: text,
  ...identifiers,
  addMacs: texts.exactOptional(),
  ip: text.exactOptional(),
  groups: texts.exactOptional(),
  unset: texts.exactOptional(),
  rename: text.exactOptional(),
  ...settings,
});

export const groupFlagsSchema: z.ZodType<GroupFlags> = z.strictObject({
  name: text,
  groups: texts.exactOptional(),
  unset: texts.exactOptional(),
  ...settings,
});

/** Limits a request about an image to one of its architectures. */
export const architecture = z.enum(imageArchitectures).exactOptional();

export const promoteImageSchema: z.ZodType<PromoteImageRequest> = z.strictObject({
  reference: text,
  tag: text.exactOptional(),
  architecture,
  dryRun,
});

export const rollbackImageSchema: z.ZodType<RollbackImageRequest> = z.strictObject({
  name: text,
  tag: text.exactOptional(),
  architecture,
  dryRun,
});

export const removeImageSchema: z.ZodType<RemoveImageRequest> = z.strictObject({
  reference: text,
  architecture,
  dryRun,
});

export const collectImagesSchema: z.ZodType<CollectImagesRequest> = z.strictObject({
  name: text.exactOptional(),
  keep: z.int().min(0).max(10_000).exactOptional(),
  dryRun,
});

/** The YAML parser checks the size. */
const wholeText = z.string();
const confirmed = { plan: text.exactOptional(), force: z.boolean().exactOptional() };

const clusterFile = { text: wholeText, file: text, merge: z.boolean().exactOptional() };

export const planRequestSchema: z.ZodType<PlanRequest> = z.strictObject(clusterFile);

export const applySchema: z.ZodType<ApplyRequest> = z.strictObject({ ...clusterFile, ...confirmed });

export const rollbackSchema: z.ZodType<RollbackRequest> = z.strictObject({
  to: z.int("expected a change number from the history").min(0, "the change number must be 0 or greater"),
  ...confirmed,
  dryRun,
});

/** A `temporary` backup is for the client to copy elsewhere and delete. */
export const backupSchema = z.strictObject({ temporary: z.boolean().exactOptional() });
