import { slurmStatusSchema } from "../../../state/model/responses/slurm.ts";
import { withoutQuotations } from "../../use-cases/redaction.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

export const slurmRoutes = {
  "GET /api/v1/slurm": jsonRoute({
    summary: "Show the state of Slurm's controller and nodes",
    role: "viewer",
    response: slurmStatusSchema,
    handler: async (_request, { slurm, caller }) => withoutQuotations(await slurm.status(), caller),
  }),
} satisfies RouteTable;
