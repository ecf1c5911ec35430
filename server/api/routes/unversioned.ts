import { renameFields } from "../../lib/rename-fields.ts";
import { removeGroupSchema, removeNodesSchema } from "../../model/change-requests.ts";
import {
  applySchema,
  architecture,
  planRequestSchema,
  rollbackSchema,
  wipeRequestSchema,
} from "../../model/requests.ts";
import { clusterFile } from "../../use-cases/cluster.ts";
import {
  addNodesFromFlags,
  flagResponse,
  saveGroupFromFlags,
  updateNodesFromFlags,
  withFlagWording,
} from "../flag-adapter.ts";
import * as requests from "../request-schemas.ts";
import { eventRoute, jsonRoute, listRoute, type Route, type RouteTable } from "../route.ts";
import { renderSchema, whySchema } from "../../model/responses/boots.ts";
import { eventSchema, eventsSchema } from "../../model/responses/events.ts";
import { discoveredSchema, leaseSchema } from "../../model/responses/leases.ts";
import { changeSchema, clusterSchema, historySchema, planSchema } from "../../model/responses/changes.ts";
import { snapshotSchema } from "../../model/responses/head.ts";
import { imagesSchema } from "../../model/responses/images.ts";
import { jobRulesSchema, wipeDisksSchema } from "../../model/responses/jobs.ts";
import { briefNodeSchema, groupsSchema, nodeOriginsSchema, nodeSchema } from "../../model/responses/nodes.ts";
import { bootRoutes } from "./boots.ts";
import { clusterRoutes } from "./cluster.ts";
import { groupRoutes } from "./groups.ts";
import { headRoutes } from "./head.ts";
import { imageRoutes } from "./images.ts";
import { jobRoutes } from "./jobs.ts";
import { nodeRoutes } from "./nodes.ts";

/** Returns the access rule of a versioned route, so that its unversioned form cannot have another. */
function accessOf({ summary, role }: Route): Pick<Route, "summary" | "role"> {
  return { summary, role };
}

/**
 * The routes from before `/api/v1`. Released clients use them, and so does the CLI, which therefore also works with an
 * older head. They are not in the OpenAPI document. Add no routes here.
 */
export const unversionedRoutes = {
  "GET /api/status": headRoutes["GET /api/v1/status"],
  "GET /api/check": headRoutes["GET /api/v1/check"],
  "POST /api/snapshot": jsonRoute({
    summary: "Copy the database for a simulation",
    role: "admin",
    localOnly: true,
    response: snapshotSchema,
    handler: (_, { snapshots }) => snapshots.create(),
  }),
  "POST /api/backups": jsonRoute({
    summary: "Write a backup for the client to copy",
    role: "admin",
    localOnly: true,
    request: requests.backupSchema,
    response: snapshotSchema,
    handler: ({ temporary }, { backups }) => backups.create(temporary === true ? "temporary" : "manual"),
  }),

  // Nodes and groups
  "GET /api/nodes": listRoute({
    ...accessOf(nodeRoutes["GET /api/v1/nodes"]),
    request: requests.rangeQuerySchema,
    field: "nodes" as const,
    item: nodeSchema,
    handler: ({ range }, { queries, caller }) => queries.for(caller).nodes(range),
  }),
  "GET /api/nodes?brief=1": listRoute({
    ...accessOf(nodeRoutes["GET /api/v1/nodes"]),
    request: requests.rangeQuerySchema,
    field: "nodes" as const,
    item: briefNodeSchema,
    handler: ({ range }, { queries, caller }) => queries.for(caller).briefNodes(range),
  }),
  "GET /api/origins": listRoute({
    ...accessOf(nodeRoutes["GET /api/v1/nodes/:name/origins"]),
    request: requests.rangeQuerySchema,
    field: "nodes" as const,
    item: nodeOriginsSchema,
    handler: ({ range }, { queries, caller }) => queries.for(caller).origins(range),
  }),
  "GET /api/groups": jsonRoute({
    ...accessOf(groupRoutes["GET /api/v1/groups"]),
    response: groupsSchema,
    handler: (_, { queries, caller }) => ({ groups: queries.for(caller).groups() }),
  }),

  // The same changes with the values of flags as text, and with errors located at flags
  "POST /api/nodes": jsonRoute({
    ...accessOf(nodeRoutes["POST /api/v1/nodes"]),
    request: requests.addNodesFlagsSchema,
    response: changeSchema,
    handler: (flags, { nodes, author }) => addNodesFromFlags(flags, (request) => nodes.add(request, author)),
  }),
  "PATCH /api/nodes": jsonRoute({
    ...accessOf(nodeRoutes["PATCH /api/v1/nodes"]),
    request: requests.updateNodesFlagsSchema,
    response: changeSchema,
    handler: (flags, { nodes, author }) =>
      updateNodesFromFlags(flags, (request) => nodes.update(request, author)),
  }),
  "DELETE /api/nodes": jsonRoute({
    ...accessOf(nodeRoutes["DELETE /api/v1/nodes"]),
    request: removeNodesSchema,
    response: changeSchema,
    handler: (request, { nodes, author }) => flagResponse(nodes.remove(request, author)),
  }),
  "POST /api/groups": jsonRoute({
    ...accessOf(groupRoutes["POST /api/v1/groups"]),
    request: requests.groupFlagsSchema,
    response: changeSchema,
    handler: (flags, { groups, author }) =>
      saveGroupFromFlags(flags, (request) => groups.add(request, author)),
  }),
  "PATCH /api/groups": jsonRoute({
    ...accessOf(groupRoutes["PATCH /api/v1/groups/:name"]),
    request: requests.groupFlagsSchema,
    response: changeSchema,
    handler: (flags, { groups, author }) =>
      saveGroupFromFlags(flags, (request) => groups.update(request, author)),
  }),
  "DELETE /api/groups": jsonRoute({
    ...accessOf(groupRoutes["DELETE /api/v1/groups/:name"]),
    request: removeGroupSchema,
    response: changeSchema,
    handler: (request, { groups, author }) => flagResponse(groups.remove(request, author)),
  }),

  // The cluster file and the history
  "GET /api/cluster": jsonRoute({
    ...accessOf(clusterRoutes["GET /api/v1/cluster"]),
    request: requests.clusterQuerySchema,
    response: clusterSchema,
    handler: async ({ secrets = false }, { cluster }) => ({ text: await cluster.export({ secrets }) }),
  }),
  "POST /api/cluster/plan": jsonRoute({
    ...accessOf(clusterRoutes["POST /api/v1/cluster/plan"]),
    request: planRequestSchema,
    response: planSchema,
    handler: (request, { cluster }) => withFlagWording(cluster.plan(clusterFile(request))),
  }),
  "POST /api/cluster/apply": jsonRoute({
    ...accessOf(clusterRoutes["POST /api/v1/cluster/apply"]),
    request: applySchema,
    response: planSchema,
    handler: ({ text, file, merge = false, ...options }, { cluster, author }) =>
      withFlagWording(cluster.apply(clusterFile({ text, file, merge }), options, author)),
  }),
  "GET /api/history": jsonRoute({
    ...accessOf(clusterRoutes["GET /api/v1/history"]),
    request: requests.historyQuerySchema,
    response: historySchema,
    handler: async ({ limit = requests.defaultLimit }, { cluster, caller }) => ({
      changes: await cluster.history(limit, { caller }),
    }),
  }),
  "POST /api/rollback": jsonRoute({
    ...accessOf(clusterRoutes["POST /api/v1/cluster/rollback"]),
    request: rollbackSchema,
    response: planSchema,
    handler: (request, { cluster, author }) => withFlagWording(cluster.rollback(request, author)),
  }),

  // Images
  "GET /api/images": jsonRoute({
    ...accessOf(imageRoutes["GET /api/v1/images"]),
    response: imagesSchema,
    handler: (_, { images }) => ({ images: images.list(), unreadable: images.unreadable() }),
  }),
  "POST /api/images/promote": imageRoutes["POST /api/v1/images/promote"],
  "POST /api/images/rollback": imageRoutes["POST /api/v1/images/rollback"],
  "POST /api/images/collect": imageRoutes["POST /api/v1/images/collect"],
  "DELETE /api/images": imageRoutes["DELETE /api/v1/images/:reference"],

  // Jobs and disks
  "GET /api/job-rules": jsonRoute({
    ...accessOf(jobRoutes["GET /api/v1/job-rules"]),
    request: requests.rangeQuerySchema,
    response: jobRulesSchema,
    handler: ({ range }, { jobRules }) => jobRules.list(range),
  }),
  "POST /api/job-rules": jobRoutes["POST /api/v1/job-rules"],
  "POST /api/wipe-disks": jsonRoute({
    ...accessOf(jobRoutes["POST /api/v1/nodes/:name/wipe-disks"]),
    request: wipeRequestSchema,
    response: wipeDisksSchema,
    // Released clients expect the flag as the place of an unknown disk.
    handler: (request, { actions, author }) =>
      renameFields({ disks: "--disk" }, () => actions.wipeDisks(request, author)),
  }),

  // Boots
  "GET /api/leases": listRoute({
    ...accessOf(bootRoutes["GET /api/v1/leases"]),
    field: "leases" as const,
    item: leaseSchema,
    handler: (_, { leases }) => leases.list(),
  }),
  "GET /api/discovered": jsonRoute({
    ...accessOf(bootRoutes["GET /api/v1/discovered"]),
    response: discoveredSchema,
    handler: (_, { discovery }) => ({ machines: discovery.list() }),
  }),
  "GET /api/events": jsonRoute({
    ...accessOf(bootRoutes["GET /api/v1/events"]),
    request: requests.eventsQuerySchema,
    response: eventsSchema,
    handler: async ({ limit = requests.defaultLimit, range }, { events }) => ({
      events: await events.recent(limit, range),
    }),
  }),
  "GET /api/events/stream": eventRoute({
    ...accessOf(bootRoutes["GET /api/v1/events/stream"]),
    request: requests.rangeQuerySchema,
    response: eventSchema,
    handler: ({ range }, { events }) => events.feed(range),
  }),
  "GET /api/why/:subject": jsonRoute({
    ...accessOf(bootRoutes["GET /api/v1/why/:subject"]),
    request: requests.subjectPathSchema,
    response: whySchema,
    handler: ({ subject }, { diagnose }) => diagnose.why(subject),
  }),
  "GET /api/render/:name": jsonRoute({
    ...accessOf(nodeRoutes["GET /api/v1/nodes/:name/render"]),
    request: requests.namePathSchema.extend({ architecture: architecture }),
    response: renderSchema,
    handler: (request, { render }) => render.node(request.name, request.architecture),
  }),
} satisfies RouteTable;
