import { z } from "zod";
import { roles } from "../../model/access.ts";
import type { LoginLink } from "../../use-cases/logins.ts";
import { jsonRoute, type RouteTable } from "../route.ts";
import { schemaFor } from "../schema-for.ts";
import { number, text } from "../schemas/fields.ts";

export const dashboardRoutes = {
  "POST /api/v1/login-links": jsonRoute({
    summary: "Create a one-time link that logs a browser in to the dashboard",
    role: "admin",
    request: z.strictObject({ role: z.enum(roles).exactOptional().describe("Default: admin.") }),
    response: schemaFor<LoginLink>("LoginLink")(
      z.strictObject({ url: text, user: text, role: z.enum(roles), expiresAtMs: number }),
    ),
    handler: ({ role }, { logins, caller }) => logins.createLink(caller, role),
  }),
} satisfies RouteTable;
