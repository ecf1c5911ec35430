import { slurmChangeSchema, slurmStatusSchema } from "../../../state/model/responses/slurm.ts";
import { disableSlurmSchema, enableSlurmSchema } from "../../../state/model/slurm.ts";
import { withoutQuotations } from "../../use-cases/redaction.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

export const slurmRoutes = {
  "GET /api/v1/slurm": jsonRoute({
    summary: "Show the state of Slurm's controller and nodes",
    role: "viewer",
    response: slurmStatusSchema,
    handler: async (_request, { slurm, caller }) => withoutQuotations(await slurm.status(), caller),
  }),
  "POST /api/v1/slurm/enable": jsonRoute({
    summary:
      "Add a range of nodes to Slurm, or change its options; the nodes' images must have Slurm's packages",
    role: "admin",
    request: enableSlurmSchema,
    response: slurmChangeSchema,
    handler: (request, { actions, author }) => actions.enableSlurm(request, author),
  }),
  "POST /api/v1/slurm/disable": jsonRoute({
    summary: "Remove a range of nodes from Slurm, or remove Slurm",
    role: "admin",
    request: disableSlurmSchema,
    response: slurmChangeSchema,
    handler: (request, { actions, author }) => actions.disableSlurm(request, author),
  }),
} satisfies RouteTable;
