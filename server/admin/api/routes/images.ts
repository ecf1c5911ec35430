import * as requests from "../../../state/model/requests.ts";
import { jsonRoute, pageRoute, type RouteTable } from "../route.ts";
import {
  imageChangeSchema,
  imageSchema,
  unreadableImageSchema,
} from "../../../state/model/responses/images.ts";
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
  "POST /api/v1/images/promote": jsonRoute({
    summary: "Move a tag to an image version",
    role: "admin",
    request: requests.promoteImageSchema,
    response: imageChangeSchema,
    handler: (request, { actions, author }) => actions.promoteImage(request, author),
  }),
  "POST /api/v1/images/rollback": jsonRoute({
    summary: "Move a tag back to its previous version",
    role: "admin",
    request: requests.rollbackImageSchema,
    response: imageChangeSchema,
    handler: (request, { actions, author }) => actions.rollbackImage(request, author),
  }),
  "POST /api/v1/images/collect": jsonRoute({
    summary: "Delete unused image versions",
    role: "admin",
    request: requests.collectImagesSchema,
    response: imageChangeSchema,
    handler: (request, { actions, author }) => actions.collectImages(request, author),
  }),
  "DELETE /api/v1/images/:reference": jsonRoute({
    summary: "Delete a version (NAME@VERSION) or a tag (NAME:TAG)",
    role: "admin",
    request: requests.removeImageSchema,
    response: imageChangeSchema,
    handler: (request, { actions, author }) => actions.removeImage(request, author),
  }),
} satisfies RouteTable;
