import { z } from "zod";
import { logFilterSchema, logQuerySchema } from "../../../state/model/requests.ts";
import { logEntrySchema } from "../../../state/model/responses/logs.ts";
import { defaultPageItems, eventRoute, jsonRoute, type RouteTable } from "../route.ts";

// Journals contain user names, command lines and the output of services, so viewers cannot read them.
export const logRoutes = {
  "GET /api/v1/logs": jsonRoute({
    summary: "Get the last journal entries of nodes, oldest first",
    role: "operator",
    request: logQuerySchema,
    response: z.strictObject({ entries: z.array(logEntrySchema) }),
    handler: async ({ limit = defaultPageItems, ...filter }, { nodeLogs }) => ({
      entries: await nodeLogs.recent({ ...filter, limit }),
    }),
  }),
  "GET /api/v1/logs/stream": eventRoute({
    summary: "Follow the journals of nodes",
    role: "operator",
    request: logFilterSchema,
    response: logEntrySchema,
    handler: (filter, { nodeLogs }) => nodeLogs.feed(filter),
  }),
} satisfies RouteTable;
