import { z } from "zod";
import { dryRun } from "../../../state/model/request-fields.ts";
import { ipv4 } from "../../../state/model/responses/fields.ts";
import {
  handoverSchema,
  headsSchema,
  invitationsSchema,
  removalSchema,
} from "../../../state/model/responses/heads.ts";
import { nameSchema } from "../request-schemas.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

const forFirst = "Only for the first invitation, which converts a single head.";

const allowLocalExports = z
  .boolean()
  .exactOptional()
  .describe("Accept that the other head leaves out the writable exports whose files only this head has.");

export const pairRoutes = {
  "GET /api/v1/heads": jsonRoute({
    summary: "Get the heads, the witness and whether a failover would work",
    role: "viewer",
    response: headsSchema,
    handler: (_, { heads }) => heads.check(),
  }),
  "POST /api/v1/heads/invitations": jsonRoute({
    summary: "Invite the missing standby and witness; a single head restarts as the first member",
    role: "admin",
    request: z.strictObject({
      address: ipv4.exactOptional().describe(`This machine's own address. ${forFirst}`),
      name: z.string().max(63).exactOptional().describe(`This machine's name. ${forFirst}`),
      takeoverSeconds: z.int().min(3).max(60).exactOptional().describe(`Default: 3. ${forFirst}`),
      lifetimeSeconds: z.int().min(1).max(604_800).exactOptional().describe("Default: one hour."),
      allowLocalExports,
      dryRun,
    }),
    response: invitationsSchema,
    handler: (request, { heads, author, signal }) => heads.invite(request, author, signal),
  }),
  "POST /api/v1/heads/handover": jsonRoute({
    summary: "Start a handover to the standby",
    role: "admin",
    request: z.strictObject({ allowLocalExports, dryRun }),
    response: handoverSchema,
    handler: (request, { heads, author, signal }) => heads.handover(request, author, signal),
  }),
  "POST /api/v1/heads/force": jsonRoute({
    summary: "Make a head without a majority continue alone",
    role: "admin",
    localOnly: true,
    request: z.strictObject({ dryRun }),
    response: removalSchema,
    handler: (request, { heads, signal }) => heads.force(request.dryRun === true, signal),
  }),
  "DELETE /api/v1/heads/:name": jsonRoute({
    summary: "Remove the standby or the witness; removing the last head makes it a single head",
    role: "admin",
    request: nameSchema.extend({ dryRun }),
    response: removalSchema,
    handler: (request, { heads, author, signal }) =>
      heads.remove(request.name, request.dryRun === true, author, signal),
  }),
} satisfies RouteTable;
