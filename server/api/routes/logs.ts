import { z } from "zod";
import { priorityNames } from "../../model/node-log.ts";
import { logEntrySchema } from "../../model/responses/logs.ts";
import { defaultPageItems, eventRoute, jsonRoute, type RouteTable } from "../route.ts";

const filterSchema = z.strictObject({
  range: z.string().min(1).describe("A node, or a range of nodes."),
  unit: z.string().optional().describe("Only the entries of this systemd unit."),
  priority: z.enum(priorityNames).optional().describe("Only entries of this level or a more severe one."),
});

// Journals contain user names, command lines and the output of services, so viewers cannot read them.
export const logRoutes = {
  "GET /api/v1/logs": jsonRoute({
    summary: "Get the last journal entries of nodes, oldest first",
    role: "operator",
    request: filterSchema.extend({
      limit: z
        .int()
        .min(0)
        .max(100_000)
        .optional()
        .describe(`The maximum number of entries. Default: ${defaultPageItems}.`),
      boot: z.int().max(0).optional().describe("Only one boot: 0 is the latest, -1 the one before it."),
    }),
    response: z.strictObject({ entries: z.array(logEntrySchema) }),
    handler: async ({ limit = defaultPageItems, ...filter }, { nodeLogs }) => ({
      entries: await nodeLogs.recent({ ...filter, limit }),
    }),
  }),
  "GET /api/v1/logs/stream": eventRoute({
    summary: "Follow the journals of nodes",
    role: "operator",
    request: filterSchema,
    response: logEntrySchema,
    handler: (filter, { nodeLogs }) => nodeLogs.feed(filter),
  }),
} satisfies RouteTable;
