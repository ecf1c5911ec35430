import { nameSchema, rangeFilterSchema } from "../request-schemas.ts";
import {
  acceptHardwareRequestSchema,
  jobRulesRequestSchema,
  wipeRequestSchema,
} from "../../../state/model/requests.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";
import { changeSchema } from "../../../state/model/responses/changes.ts";
import { nodeJobRulesSchema, wipeDisksSchema } from "../../../state/model/responses/jobs.ts";

export const jobRoutes = {
  "GET /api/v1/job-rules": pageRoute({
    summary: "List the job rules and job counts of nodes",
    role: "viewer",
    filter: rangeFilterSchema,
    item: nodeJobRulesSchema,
    items: ({ range }, { jobRules }) => jobRules.list(range).nodes,
  }),
  "POST /api/v1/job-rules": jsonRoute({
    summary: "Drain, block, limit or reboot a range of nodes, or undo that",
    role: "operator",
    request: jobRulesRequestSchema,
    response: changeSchema,
    handler: (request, { actions, author }) => actions.changeJobRules(request, author),
  }),
  "POST /api/v1/accept-hardware": jsonRoute({
    summary: "Expect the hardware that a range of nodes reported last, so that they pass their health checks",
    role: "operator",
    request: acceptHardwareRequestSchema,
    response: changeSchema,
    handler: (request, { actions, author }) => actions.acceptHardware(request, author),
  }),
  "POST /api/v1/nodes/:name/wipe-disks": jsonRoute({
    summary: "Request or cancel wiping a node's disks at its next boot",
    role: "admin",
    request: wipeRequestSchema.omit({ node: true }).extend(nameSchema.shape),
    response: wipeDisksSchema,
    handler: ({ name, ...fields }, { actions, author }) =>
      actions.wipeDisks({ node: name, ...fields }, author),
  }),
} satisfies RouteTable;
