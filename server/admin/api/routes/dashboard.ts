import { z } from "zod";
import { roles } from "../../../state/model/access.ts";
import { loginLinkSchema } from "../../../state/model/responses/tokens.ts";
import { jsonRoute, type RouteTable } from "../route.ts";

export const dashboardRoutes = {
  "POST /api/v1/login-links": jsonRoute({
    summary: "Create a one-time link that logs a browser in to the dashboard",
    role: "admin",
    request: z.strictObject({ role: z.enum(roles).exactOptional().describe("Default: admin.") }),
    response: loginLinkSchema,
    handler: ({ role }, { logins, caller }) => logins.createLink(caller, role),
  }),
} satisfies RouteTable;
