import { identitySummarySchema } from "../../../state/model/responses/identities.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

export const identityRoutes = {
  "GET /api/v1/identities": jsonRoute({
    summary: "Summarize how the nodes are identified",
    role: "viewer",
    response: identitySummarySchema,
    handler: (_, { identities }) => identities.summary(),
  }),
} satisfies RouteTable;
