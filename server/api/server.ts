import express, { type Express, type Request, type Response, Router } from "express";
import { checked } from "../http/checked.ts";
import { problemHandler } from "../http/problem.ts";
import { AppError } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import { pacer } from "../lib/steps.ts";
import type { Services } from "../services/services.ts";
import { requestAuthor } from "./author.ts";
import { streamEvents } from "./event-stream.ts";
import { jsonBody } from "./json-body.ts";
import { sendJson, streamList } from "./list-stream.ts";
import { type Method, parseRouteKey } from "./route-key.ts";
import type { Route, RouteContext } from "./route.ts";
import { routes } from "./routes.ts";

/** Creates the express application for the route table. It has no authentication: serve it on a local socket only. */
export function createApi(services: Services, log: Log): Express {
  const app = express();
  app.disable("x-powered-by");
  app.use(jsonBody());
  app.use(createRouter(services));
  app.use((request) => {
    throw new AppError("not-found", `there is no ${request.method} ${request.path}`);
  });
  app.use("/api/inventory", problemHandler(log, { fieldPaths: true }));
  app.use(problemHandler(log));
  return app;
}

function createRouter(services: Services): Router {
  const router = Router();
  const entries = Object.entries<Route>(routes)
    .map(([key, route]) => ({ ...parseRouteKey(key), route }))
    .toSorted((left, right) => right.fixedQuery.length - left.fixedQuery.length);
  for (const { method, path, fixedQuery, route } of entries) {
    router[method.toLowerCase() as Lowercase<Method>](path, async (request, response, next) => {
      if (fixedQuery.some(([name, value]) => request.query[name] !== value)) return next();
      const input =
        route.request === undefined ? undefined : checked(route.request, rawInput(method, request));
      await respond(route, input, { ...services, author: await requestAuthor(request) }, response);
    });
  }
  return router;
}

async function respond(
  route: Route,
  input: unknown,
  context: RouteContext,
  response: Response,
): Promise<void> {
  switch (route.kind) {
    case "json": {
      const pause = pacer();
      const value = await route.handler(input, context);
      await pause();
      return sendJson(response, value);
    }
    case "list":
      return streamList(response, route.field, await route.handler(input, context));
    case "events":
      return streamEvents(response, await route.handler(input, context));
  }
}

function rawInput(method: Method, { query, body, params }: Request): unknown {
  const fields: unknown = method === "GET" ? query : body;
  return Object.keys(params).length === 0 ? fields : { ...(fields as object), ...params };
}
