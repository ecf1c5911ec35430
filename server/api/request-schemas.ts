import { z } from "zod";
import { AppError } from "../lib/errors.ts";
import { dryRun } from "../model/requests.ts";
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

// Bodies. These schemas check only the shape; the use cases validate the values and report all errors together.

const text = z.string().max(100_000);
const texts = z.array(text).max(10_000);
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

/** A `temporary` backup is for the client to copy elsewhere and delete. */
export const backupSchema = z.strictObject({ temporary: z.boolean().exactOptional() });
