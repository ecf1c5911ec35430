import { pageRoute, type RouteTable } from "../route.ts";
import { imageSchema, unreadableImageSchema } from "../../../state/model/responses/images.ts";
import { plainNodeSchema } from "../../../state/model/responses/plain-nodes.ts";

export const imageRoutes = {
  "GET /api/v1/images": pageRoute({
    summary: "List image versions with their tags and users",
    role: "viewer",
    item: imageSchema,
    items: (_, { images }) => images.list(),
  }),
  "GET /api/v1/unreadable-images": pageRoute({
    summary: "List image versions whose manifest cannot be read",
    role: "viewer",
    item: unreadableImageSchema,
    items: (_, { images }) => images.unreadable(),
  }),
  "GET /api/v1/plain-nodes": pageRoute({
    summary: "List the nodes that run or would boot an image version without TLS",
    role: "viewer",
    item: plainNodeSchema,
    items: (_, { plainNodes }) => plainNodes.list(),
  }),
} satisfies RouteTable;
