import { enrolTpmSchema } from "../../../state/model/requests.ts";
import { changeSchema } from "../../../state/model/responses/changes.ts";
import { identitySummarySchema } from "../../../state/model/responses/identities.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

export const identityRoutes = {
  "GET /api/v1/identities": jsonRoute({
    summary: "Summarize how the nodes are identified",
    role: "viewer",
    response: identitySummarySchema,
    handler: (_, { identities }) => identities.summary(),
  }),
  "POST /api/v1/identities": jsonRoute({
    summary: "Approve, replace or forget the TPMs of a range of nodes",
    role: "admin",
    request: enrolTpmSchema,
    response: changeSchema,
    handler: (request, { actions, author }) => actions.enrolTpm(request, author),
  }),
} satisfies RouteTable;
