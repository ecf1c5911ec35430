import { z } from "zod";
import { type NewTokenResponse, roles, type TokenResponse } from "../../model/access.ts";
import { dryRun, nameSchema } from "../request-schemas.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";
import { schemaFor } from "../schema-for.ts";
import { flag, number, optionalNumber, optionalText, text } from "../schemas/fields.ts";

const role = z.enum(roles);

const token = z.strictObject({
  name: text,
  role,
  createdAtMs: number,
  createdBy: text,
  expiresAtMs: number,
  lastUsedAtMs: optionalNumber,
  expired: flag,
});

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
    item: schemaFor<TokenResponse>("Token")(token),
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
    response: schemaFor<NewTokenResponse>("NewToken")(token.extend({ dryRun: flag, secret: optionalText })),
    handler: (request, { tokens, caller }) => tokens.add(request, caller.name),
  }),
  "DELETE /api/v1/tokens/:name": jsonRoute({
    summary: "Revoke an API token",
    role: "admin",
    request: nameSchema.extend({ dryRun }),
    response: token.extend({ dryRun: flag }),
    handler: (request, { tokens }) => tokens.remove(request.name, request.dryRun),
  }),
} satisfies RouteTable;
