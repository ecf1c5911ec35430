import { z } from "zod";
import { rotationSchema } from "../../../state/model/responses/rotations.ts";
import { rotatedSecretSchema } from "../../../state/model/rotation.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";

export const rotationRoutes = {
  "GET /api/v1/rotations": pageRoute({
    summary: "List the latest rotation of each secret, newest first",
    role: "viewer",
    item: rotationSchema,
    items: (_filter, { rotations }) => rotations.list(),
  }),
  "GET /api/v1/rotations/:secret": jsonRoute({
    summary: "Get the progress or the result of the latest rotation of a secret",
    role: "viewer",
    request: z.strictObject({ secret: rotatedSecretSchema }),
    response: rotationSchema,
    handler: ({ secret }, { rotations }) => rotations.get(secret),
  }),
} satisfies RouteTable;
