import { z } from "zod";
import { AppError } from "../../../base/lib/errors.ts";
import { architecture, dryRun } from "../../../state/model/request-fields.ts";

// An empty or repeated query parameter counts as absent, and unknown ones are ignored.
const queryText = z.string().min(1).optional().catch(undefined);
const queryFlag = z
  .unknown()
  .transform((value) => value === "1")
  .default(false);

function parseLimit(value: unknown): number | undefined {
  if (value === undefined) return undefined;
  const limit = Number(value);
  if (Number.isInteger(limit) && limit >= 1 && limit <= 100_000) return limit;
  throw new AppError("invalid", "limit must be an integer from 1 to 100000");
}

export const range = z.object({ range: queryText });
export const nodes = range.extend({ brief: queryFlag });
export const events = range.extend({ limit: queryText.transform(parseLimit).optional() });
export const history = z.object({ limit: z.unknown().transform(parseLimit).optional() });
export const cluster = z.object({ secrets: queryFlag });
export const why = z.object({ subject: z.string() });
export const render = z.object({ name: z.string(), architecture });

export const backup = z.strictObject({ temporary: z.boolean().exactOptional() });

// Nodes and groups are changed with the values of flags, as text.
const text = z.string().max(100_000);
const texts = z.array(text).max(10_000);
const [optionalText, optionalTexts] = [text.exactOptional(), texts.exactOptional()];
const commonFields = {
  groups: optionalTexts,
  image: optionalText,
  loader: optionalText,
  kernelArguments: optionalTexts,
  options: optionalTexts,
  settings: optionalTexts,
  dryRun,
};
const node = z.strictObject({
  range: text,
  macs: optionalTexts,
  uuid: optionalText,
  clientIds: optionalTexts,
  relayPort: optionalText,
  ip: optionalText,
  ...commonFields,
});

export const addNodes = node.extend({ fromDiscovered: z.union([texts, z.literal(true)]).exactOptional() });
export const updateNodes = node.extend({
  addMacs: optionalTexts,
  unset: optionalTexts,
  rename: optionalText,
});
export const group = z.strictObject({ name: text, unset: optionalTexts, ...commonFields });
