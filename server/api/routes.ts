import type { z } from "zod";
import { toErrorDetail } from "../lib/errors.ts";
import { renameFields } from "../lib/rename-fields.ts";
import * as changes from "../model/change-requests.ts";
import { clusterFile } from "../services/cluster.ts";
import {
  addNodesFromFlags,
  flagResponse,
  saveGroupFromFlags,
  storedErrors,
  updateNodesFromFlags,
  withFlagWording,
} from "./flag-adapter.ts";
import * as requests from "./request-schemas.ts";
import * as responses from "./response-schemas.ts";
import type { RouteKey } from "./route-key.ts";
import { eventRoute, jsonRoute, listRoute, type Route } from "./route.ts";

/** The admin API. `server.ts` registers these routes with express, and the CLI's client takes its types from them. */
export const routes = {
  "GET /api/status": jsonRoute({
    response: responses.statusSchema,
    handler: (_, { status }) => status.get(),
  }),
  "GET /api/check": jsonRoute({
    response: responses.checkSchema,
    handler: async (_, { cluster, storedData }) => ({
      faults: storedErrors(await cluster.check()).map(toErrorDetail),
      problems: storedData.problems(),
    }),
  }),
  "POST /api/snapshot": jsonRoute({
    response: responses.snapshotSchema,
    handler: (_, { snapshots }) => snapshots.create(),
  }),
  "POST /api/backups": jsonRoute({
    request: requests.backupSchema,
    response: responses.snapshotSchema,
    handler: ({ temporary }, { backups }) => backups.create(temporary === true ? "temporary" : "manual"),
  }),

  // Nodes and groups
  "GET /api/nodes": listRoute({
    request: requests.rangeQuerySchema,
    field: "nodes",
    item: responses.nodeSchema,
    handler: ({ range }, { queries }) => queries.nodes(range),
  }),
  "GET /api/nodes?brief=1": listRoute({
    request: requests.rangeQuerySchema,
    field: "nodes",
    item: responses.briefNodeSchema,
    handler: ({ range }, { queries }) => queries.briefNodes(range),
  }),
  "GET /api/origins": listRoute({
    request: requests.rangeQuerySchema,
    field: "nodes",
    item: responses.nodeOriginsSchema,
    handler: ({ range }, { queries }) => queries.origins(range),
  }),
  "GET /api/groups": jsonRoute({
    response: responses.groupsSchema,
    handler: (_, { queries }) => ({ groups: queries.groups() }),
  }),
  "POST /api/inventory/nodes": jsonRoute({
    request: changes.addNodesSchema,
    response: responses.changeResultSchema,
    handler: (request, { nodes, author }) => nodes.add(request, author),
  }),
  "PATCH /api/inventory/nodes": jsonRoute({
    request: changes.updateNodesSchema,
    response: responses.changeResultSchema,
    handler: (request, { nodes, author }) => nodes.update(request, author),
  }),
  "DELETE /api/inventory/nodes": jsonRoute({
    request: changes.removeNodesSchema,
    response: responses.changeResultSchema,
    handler: (request, { nodes, author }) => nodes.remove(request, author),
  }),
  "POST /api/inventory/groups": jsonRoute({
    request: changes.groupSchema,
    response: responses.changeResultSchema,
    handler: (request, { groups, author }) => groups.add(request, author),
  }),
  "PATCH /api/inventory/groups": jsonRoute({
    request: changes.groupSchema,
    response: responses.changeResultSchema,
    handler: (request, { groups, author }) => groups.update(request, author),
  }),
  "DELETE /api/inventory/groups": jsonRoute({
    request: changes.removeGroupSchema,
    response: responses.changeResultSchema,
    handler: (request, { groups, author }) => groups.remove(request, author),
  }),

  // The same changes with the values of flags as text, and with errors located at flags
  "POST /api/nodes": jsonRoute({
    request: requests.addNodesFlagsSchema,
    response: responses.changeSchema,
    handler: (flags, { nodes, author }) => addNodesFromFlags(flags, (request) => nodes.add(request, author)),
  }),
  "PATCH /api/nodes": jsonRoute({
    request: requests.updateNodesFlagsSchema,
    response: responses.changeSchema,
    handler: (flags, { nodes, author }) =>
      updateNodesFromFlags(flags, (request) => nodes.update(request, author)),
  }),
  "DELETE /api/nodes": jsonRoute({
    request: changes.removeNodesSchema,
    response: responses.changeSchema,
    handler: (request, { nodes, author }) => flagResponse(nodes.remove(request, author)),
  }),
  "POST /api/groups": jsonRoute({
    request: requests.groupFlagsSchema,
    response: responses.changeSchema,
    handler: (flags, { groups, author }) =>
      saveGroupFromFlags(flags, (request) => groups.add(request, author)),
  }),
  "PATCH /api/groups": jsonRoute({
    request: requests.groupFlagsSchema,
    response: responses.changeSchema,
    handler: (flags, { groups, author }) =>
      saveGroupFromFlags(flags, (request) => groups.update(request, author)),
  }),
  "DELETE /api/groups": jsonRoute({
    request: changes.removeGroupSchema,
    response: responses.changeSchema,
    handler: (request, { groups, author }) => flagResponse(groups.remove(request, author)),
  }),

  // The cluster file and the history
  "GET /api/cluster": jsonRoute({
    request: requests.clusterQuerySchema,
    response: responses.clusterSchema,
    handler: async ({ secrets = false }, { cluster }) => ({ text: await cluster.export({ secrets }) }),
  }),
  "POST /api/cluster/plan": jsonRoute({
    request: requests.planSchema,
    response: responses.planSchema,
    handler: (request, { cluster }) => withFlagWording(cluster.plan(clusterFile(request))),
  }),
  "POST /api/cluster/apply": jsonRoute({
    request: requests.applySchema,
    response: responses.planSchema,
    handler: ({ text, file, merge = false, ...options }, { cluster, author }) =>
      withFlagWording(cluster.apply(clusterFile({ text, file, merge }), options, author)),
  }),
  "GET /api/history": jsonRoute({
    request: requests.historyQuerySchema,
    response: responses.historySchema,
    handler: async ({ limit = requests.defaultLimit }, { cluster }) => ({
      changes: await cluster.history(limit),
    }),
  }),
  "POST /api/rollback": jsonRoute({
    request: requests.rollbackSchema,
    response: responses.planSchema,
    handler: (request, { cluster, author }) => withFlagWording(cluster.rollback(request, author)),
  }),

  // Images
  "GET /api/images": jsonRoute({
    response: responses.imagesSchema,
    handler: async (_, { images }) => ({ images: await images.list(), unreadable: images.unreadable() }),
  }),
  "POST /api/images/promote": jsonRoute({
    request: requests.promoteImageSchema,
    response: responses.imageChangeSchema,
    handler: (request, { images }) => images.promote(request),
  }),
  "POST /api/images/rollback": jsonRoute({
    request: requests.rollbackImageSchema,
    response: responses.imageChangeSchema,
    handler: (request, { images }) => images.rollback(request),
  }),
  "POST /api/images/collect": jsonRoute({
    request: requests.collectImagesSchema,
    response: responses.imageChangeSchema,
    handler: (request, { images }) => images.collect(request),
  }),
  "DELETE /api/images": jsonRoute({
    request: requests.removeImageSchema,
    response: responses.imageChangeSchema,
    handler: (request, { images }) => images.remove(request),
  }),

  // Jobs and disks
  "GET /api/job-rules": jsonRoute({
    request: requests.rangeQuerySchema,
    response: responses.jobRulesSchema,
    handler: ({ range }, { jobRules }) => jobRules.list(range),
  }),
  "POST /api/job-rules": jsonRoute({
    request: requests.jobRulesSchema,
    response: responses.changeSchema,
    handler: (request, { jobRules, author }) => jobRules.change(request, author.user),
  }),
  "POST /api/wipe-disks": jsonRoute({
    request: requests.wipeDisksSchema,
    response: responses.wipeDisksSchema,
    // Released clients expect the flag as the place of an unknown disk.
    handler: (request, { diskWipes }) => renameFields({ disks: "--disk" }, () => diskWipes.request(request)),
  }),

  // Boots
  "GET /api/leases": listRoute({
    field: "leases",
    item: responses.leaseSchema,
    handler: (_, { leases }) => leases.list(),
  }),
  "GET /api/discovered": jsonRoute({
    response: responses.discoveredSchema,
    handler: (_, { discovery }) => ({ machines: discovery.list() }),
  }),
  "GET /api/events": jsonRoute({
    request: requests.eventsQuerySchema,
    response: responses.eventsSchema,
    handler: async ({ limit = requests.defaultLimit, range }, { events }) => ({
      events: await events.recent(limit, range),
    }),
  }),
  "GET /api/events/stream": eventRoute({
    request: requests.rangeQuerySchema,
    response: responses.eventSchema,
    handler: ({ range }, { events }) => events.feed(range),
  }),
  "GET /api/why/:subject": jsonRoute({
    request: requests.subjectPathSchema,
    response: responses.whySchema,
    handler: ({ subject }, { diagnose }) => diagnose.why(subject),
  }),
  "GET /api/render/:name": jsonRoute({
    request: requests.namePathSchema,
    response: responses.renderSchema,
    handler: ({ name }, { render }) => render.node(name),
  }),
} satisfies Record<RouteKey, Route>;

type Routes = typeof routes;

export type EventRouteKey = {
  [Key in keyof Routes]: Routes[Key]["kind"] extends "events" ? Key : never;
}[keyof Routes];

export type JsonRouteKey = Exclude<keyof Routes, EventRouteKey>;

export type RouteRequest<Key extends keyof Routes> = z.output<NonNullable<Routes[Key]["request"]>>;

export type RouteResponse<Key extends keyof Routes> = z.output<Routes[Key]["response"]>;

/** The argument list for a route's request: empty if it takes none, optional if all its fields are. */
export type RequestArguments<Key extends keyof Routes> =
  undefined extends RouteRequest<Key>
    ? []
    : Record<string, never> extends RouteRequest<Key>
      ? [request?: RouteRequest<Key>]
      : [request: RouteRequest<Key>];
