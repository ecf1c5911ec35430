import { z } from "zod";
import { rotationSchema, rotationStartSchema } from "../../../state/model/responses/rotations.ts";
import { rotatedSecretSchema, rotationRequestSchema } from "../../../state/model/rotation.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";

export const rotationRoutes = {
  "GET /api/v1/rotations": pageRoute({
    summary: "List the latest rotation of each secret, newest first",
    role: "viewer",
    item: rotationSchema,
    items: (_filter, { rotations }) => rotations.list(),
  }),
  "POST /api/v1/rotations": jsonRoute({
    summary: "Start to replace a secret on the head and on all nodes, or force a rotation that is running",
    role: "admin",
    request: rotationRequestSchema,
    response: rotationStartSchema,
    handler: (request, { actions, author }) => actions.startRotation(request, author),
  }),
  "GET /api/v1/rotations/:secret": jsonRoute({
    summary: "Get the progress or the result of the latest rotation of a secret",
    role: "viewer",
    request: z.strictObject({ secret: rotatedSecretSchema }),
    response: rotationSchema,
    handler: ({ secret }, { rotations }) => rotations.get(secret),
  }),
} satisfies RouteTable;
