import { nameSchema } from "../request-schemas.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";
import { serviceSchema } from "../../../state/model/responses/services.ts";

export const serviceRoutes = {
  "GET /api/v1/services": pageRoute({
    summary: "List HTTP services with their backends",
    role: "viewer",
    item: serviceSchema,
    items: (_, { frontend }) => frontend.list(),
  }),
  "GET /api/v1/services/:name": jsonRoute({
    summary: "Get an HTTP service with its backends",
    role: "viewer",
    request: nameSchema,
    response: serviceSchema,
    handler: ({ name }, { frontend }) => frontend.get(name),
  }),
} satisfies RouteTable;
