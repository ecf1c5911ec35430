import { z } from "zod";
import { dryRun } from "../../../state/model/request-fields.ts";
import { flag, text } from "../../../state/model/responses/fields.ts";
import { newTokenSchema, role, tokenSchema } from "../../../state/model/responses/tokens.ts";
import { nameSchema } from "../request-schemas.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";

export const tokenRoutes = {
  "GET /api/v1/caller": jsonRoute({
    summary: "Get the name and role of the caller",
    role: "viewer",
    response: z.strictObject({ name: text, role }),
    handler: (_, { caller }) => caller,
  }),
  "GET /api/v1/tokens": pageRoute({
    summary: "List API tokens, without their secrets",
    role: "admin",
    item: tokenSchema,
    items: (_, { tokens }) => tokens.list(),
  }),
  "POST /api/v1/tokens": jsonRoute({
    summary: "Create an API token; only this response contains its secret",
    role: "admin",
    request: nameSchema.extend({
      role,
      lifetimeSeconds: z.int().exactOptional().describe("Default: 90 days."),
      dryRun,
    }),
    response: newTokenSchema,
    handler: (request, { tokens, caller }) => tokens.add(request, caller.name),
  }),
  "DELETE /api/v1/tokens/:name": jsonRoute({
    summary: "Revoke an API token",
    role: "admin",
    mayEndCaller: true,
    request: nameSchema.extend({ dryRun }),
    response: tokenSchema.extend({ dryRun: flag }),
    handler: (request, { tokens }) => tokens.remove(request.name, request.dryRun),
  }),
} satisfies RouteTable;
