import { z } from "zod";
import { jobRecordSchema } from "../../../state/model/responses/job-records.ts";
import { cursorPage, cursorPageSchema } from "../cursor-page.ts";
import { beforeFilter, rangeFilterSchema } from "../request-schemas.ts";
import { defaultPageItems, jsonRoute, pageLimit, type RouteTable } from "../route.ts";

export const jobRoutes = {
  "GET /api/v1/jobs": jsonRoute({
    summary: "List the records of jobs, the last changed first",
    role: "viewer",
    request: rangeFilterSchema.extend({
      id: z.string().min(1).exactOptional().describe("A job ID."),
      user: z.string().min(1).exactOptional().describe("A user name."),
      ended: z.boolean().exactOptional().describe("Return only jobs that have ended, or only the others."),
      limit: pageLimit,
      before: beforeFilter,
    }),
    response: cursorPageSchema(jobRecordSchema),
    handler: async ({ limit = defaultPageItems, ...filter }, { jobRecords, caller }) =>
      cursorPage(
        await jobRecords.list(caller, { ...filter, limit: limit + 1 }),
        limit,
        ({ sequence }) => sequence,
      ),
  }),
} satisfies RouteTable;
