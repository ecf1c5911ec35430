import { rangeFilterSchema } from "../request-schemas.ts";
import { pageRoute, type RouteTable } from "../route.ts";
import { nodeJobRulesSchema } from "../../../state/model/responses/jobs.ts";

export const jobRoutes = {
  "GET /api/v1/job-rules": pageRoute({
    summary: "List the job rules and job counts of nodes",
    role: "viewer",
    filter: rangeFilterSchema,
    item: nodeJobRulesSchema,
    items: ({ range }, { jobRules }) => jobRules.list(range).nodes,
  }),
} satisfies RouteTable;
