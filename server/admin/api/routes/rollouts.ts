import { z } from "zod";
import { rolloutSchema } from "../../../state/model/responses/rollouts.ts";
import { withoutQuotations } from "../../use-cases/redaction.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";

export const rolloutRoutes = {
  "GET /api/v1/rollouts": pageRoute({
    summary: "List the running and the last reboots in waves, newest first",
    role: "viewer",
    item: rolloutSchema,
    items: (_filter, { rollouts, caller }) => withoutQuotations(rollouts.list(), caller),
  }),
  "GET /api/v1/rollouts/:number": jsonRoute({
    summary: "Get the progress or the result of a reboot in waves",
    role: "viewer",
    request: z.strictObject({ number: z.string().regex(/^\d{1,9}$/, "expected the number of a rollout") }),
    response: rolloutSchema,
    handler: ({ number }, { rollouts, caller }) => withoutQuotations(rollouts.get(Number(number)), caller),
  }),
} satisfies RouteTable;
