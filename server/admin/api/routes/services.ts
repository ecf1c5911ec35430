import {
  removeServiceSchema,
  serviceSchema as serviceRequestSchema,
} from "../../../state/model/change-requests.ts";
import { nameSchema } from "../request-schemas.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";
import { changeResultSchema } from "../../../state/model/responses/changes.ts";
import { serviceSchema } from "../../../state/model/responses/services.ts";

export const serviceRoutes = {
  "GET /api/v1/services": pageRoute({
    summary: "List HTTP services with their backends",
    role: "viewer",
    item: serviceSchema,
    items: (_, { frontend }) => frontend.list(),
  }),
  "POST /api/v1/services": jsonRoute({
    summary: "Add an HTTP service",
    role: "admin",
    request: serviceRequestSchema,
    response: changeResultSchema,
    handler: (request, { frontend, author }) => frontend.add(request, author),
  }),
  "GET /api/v1/services/:name": jsonRoute({
    summary: "Get an HTTP service with its backends",
    role: "viewer",
    request: nameSchema,
    response: serviceSchema,
    handler: ({ name }, { frontend }) => frontend.get(name),
  }),
  "PATCH /api/v1/services/:name": jsonRoute({
    summary: "Update an HTTP service",
    role: "admin",
    request: serviceRequestSchema,
    response: changeResultSchema,
    handler: (request, { frontend, author }) => frontend.update(request, author),
  }),
  "DELETE /api/v1/services/:name": jsonRoute({
    summary: "Remove an HTTP service",
    role: "admin",
    request: removeServiceSchema,
    response: changeResultSchema,
    handler: (request, { frontend, author }) => frontend.remove(request, author),
  }),
} satisfies RouteTable;
