import express, { json, Router, type Express, type Request } from "express";
import type { HistoryStore } from "../store/history-store.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { Log } from "../lib/log.ts";
import { AppError, toErrorDetail } from "../lib/errors.ts";
import type {
  DiscoveredAnswerMachine,
  EventAnswer,
  ImageAnswer,
  LeaseAnswer,
  NodeAnswer,
  OriginsAnswer,
  SnapshotAnswer,
  StatusAnswer,
  WhyAnswer,
} from "../model/answers.ts";
import type { RenderAnswer } from "../model/render-answer.ts";
import type { ChangeAnswer } from "../model/change-requests.ts";
import type { JobRulesRequest, JobStandingsAnswer } from "../model/job-rules.ts";
import type { WipeDisksAnswer, WipeDisksRequest } from "../model/wipe-orders.ts";
import type { Directory } from "../model/directory.ts";
import type { ClusterNode, Lease } from "../model/node.ts";
import { nodesOfRange } from "../model/node-lookup.ts";
import {
  addNodesSchema,
  jobRulesSchema,
  removeGroupSchema,
  removeNodesSchema,
  setGroupSchema,
  setNodesSchema,
  wipeDisksSchema,
} from "./api-schemas.ts";
import { briefNodeAnswer, groupAnswer } from "../services/node-answers.ts";
import { authorOf, clusterRoutes } from "./cluster-routes.ts";
import { checked } from "../http/checked.ts";
import { type EventSource, streamEvents } from "./event-stream.ts";
import { type ImageChanges, imageRoutes } from "./image-routes.ts";
import { streamList } from "./list-answer.ts";
import { problemHandler } from "../http/problem.ts";

/** What the API asks of the rest. */
export type ApiParts = {
  directory: Directory;
  inventory: Inventory;
  history: HistoryStore;
  events: EventSource;
  log: Log;
  status: () => Promise<StatusAnswer>;
  nodeAnswers: (nodes: readonly ClusterNode[]) => Promise<readonly NodeAnswer[]>;
  origins: (nodes: readonly ClusterNode[]) => OriginsAnswer;
  leases: () => Promise<readonly Lease[]>;
  leaseAnswers: (leases: readonly Lease[]) => readonly LeaseAnswer[];
  discovered: () => readonly DiscoveredAnswerMachine[];
  images: () => Promise<readonly ImageAnswer[]>;
  imageChanges: ImageChanges;
  newestEvents: (limit: number, nodeIds?: readonly number[]) => Promise<readonly EventAnswer[]>;
  why: (subject: string) => Promise<WhyAnswer>;
  render: (name: string) => Promise<RenderAnswer>;
  wipeDisks: (request: WipeDisksRequest) => Promise<WipeDisksAnswer>;
  setJobRules: (request: JobRulesRequest, by: string) => Promise<ChangeAnswer>;
  jobStandings: (range: string) => JobStandingsAnswer;
  snapshot: () => Promise<SnapshotAnswer>;
};

/** The head's API for its own machine: model/answers.ts has the requests and answers. Served on a local socket only. */
export function apiApp(parts: ApiParts): Express {
  const app = express();
  app.disable("x-powered-by");
  app.use(json({ limit: "32mb" }));
  app.use(
    "/api",
    readingRoutes(parts),
    changingRoutes(parts),
    clusterRoutes(parts),
    imageRoutes(parts.imageChanges),
  );
  app.use((request) => {
    throw new AppError("not-found", `there is no ${request.method} ${request.path}`);
  });
  app.use(problemHandler(parts.log));
  return app;
}

function readingRoutes(parts: ApiParts): Router {
  const router = Router();
  router.get("/status", async (_, response) => void response.json(await parts.status()));
  router.get(
    "/check",
    async (_, response) =>
      void response.json({ faults: (await parts.inventory.faults()).map(toErrorDetail) }),
  );
  router.get("/nodes", async (request, response) => {
    const range = queryText(request, "range");
    const nodes = range === undefined ? parts.directory.nodes() : nodesOfRange(range, parts.directory);
    const brief = async (some: readonly ClusterNode[]) =>
      (await parts.nodeAnswers(some)).map(briefNodeAnswer);
    await streamList(
      response,
      "nodes",
      nodes,
      queryText(request, "brief") === "1" ? brief : parts.nodeAnswers,
    );
  });
  router.get(
    "/groups",
    (_, response) =>
      void response.json({
        groups: parts.directory.groups().map((group) => groupAnswer(group, parts.directory.lineage)),
      }),
  );
  router.get("/origins", async (request, response) => {
    const nodes = nodesOfRange(queryText(request, "range") ?? "all", parts.directory);
    await streamList(response, "nodes", nodes, async (some) => parts.origins(some).nodes);
  });
  router.get("/job-rules", (request, response) => {
    response.json(parts.jobStandings(queryText(request, "range") ?? "all"));
  });
  router.get("/leases", async (_, response) => {
    await streamList(response, "leases", await parts.leases(), async (leases) => parts.leaseAnswers(leases));
  });
  router.get("/discovered", (_, response) => void response.json({ machines: parts.discovered() }));
  router.get("/images", async (_, response) => void response.json({ images: await parts.images() }));
  router.get("/events", async (request, response) => {
    const limit = Number(queryText(request, "limit") ?? 100);
    if (!Number.isInteger(limit) || limit < 1 || limit > 100_000)
      throw new AppError("invalid", "limit is 1 to 100000");
    response.json({ events: await parts.newestEvents(limit, nodeIdsOf(parts, request)) });
  });
  router.get("/events/stream", (request, response) =>
    streamEvents(parts.events, response, nodeIdsOf(parts, request)),
  );
  router.get(
    "/why/:subject",
    async (request, response) => void response.json(await parts.why(request.params.subject)),
  );
  router.get(
    "/render/:name",
    async (request, response) => void response.json(await parts.render(request.params.name)),
  );
  return router;
}

function changingRoutes({ inventory, snapshot, wipeDisks, setJobRules }: ApiParts): Router {
  const router = Router();
  router.post("/snapshot", async (_, response) => void response.json(await snapshot()));
  router.post("/wipe-disks", async (request, response) => {
    response.json(await wipeDisks(checked(wipeDisksSchema, request.body)));
  });
  router.post("/job-rules", async (request, response) => {
    const asked = checked(jobRulesSchema, request.body);
    response.json(await setJobRules(asked, authorOf(request).user));
  });
  router.post("/nodes", async (request, response) => {
    response.json(await inventory.addNodes(checked(addNodesSchema, request.body), authorOf(request)));
  });
  router.patch("/nodes", async (request, response) => {
    response.json(await inventory.setNodes(checked(setNodesSchema, request.body), authorOf(request)));
  });
  router.delete("/nodes", async (request, response) => {
    response.json(await inventory.removeNodes(checked(removeNodesSchema, request.body), authorOf(request)));
  });
  router.post("/groups", async (request, response) => {
    response.json(await inventory.addGroup(checked(setGroupSchema, request.body), authorOf(request)));
  });
  router.patch("/groups", async (request, response) => {
    response.json(await inventory.setGroup(checked(setGroupSchema, request.body), authorOf(request)));
  });
  router.delete("/groups", async (request, response) => {
    response.json(await inventory.removeGroup(checked(removeGroupSchema, request.body), authorOf(request)));
  });
  return router;
}

function queryText(request: Request, name: string): string | undefined {
  const value = request.query[name];
  return typeof value === "string" && value !== "" ? value : undefined;
}

function nodeIdsOf(parts: ApiParts, request: Request): number[] | undefined {
  const range = queryText(request, "range");
  return range === undefined ? undefined : nodesOfRange(range, parts.directory).map((node) => node.id);
}
