import express, { type Express, type Request, type RequestHandler, type Response, Router } from "express";
import { errorHandler, problemHandler } from "../http/problem.ts";
import { AppError } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import { pacer } from "../lib/steps.ts";
import { type Caller, requireRole } from "../model/access.ts";
import type { UseCases } from "../use-cases/use-cases.ts";
import { localCaller, printableHeader } from "./authentication.ts";
import { lastEventId, streamEvents } from "./event-stream.ts";
import { readJsonBody } from "./json-body.ts";
import { sendJson, streamList } from "./list-stream.ts";
import { openApiDocument } from "./openapi.ts";
import { sendProblemDetails } from "./problem-details.ts";
import { requestFields } from "./request-fields.ts";
import { apiPrefix, type Method, type ParsedRouteKey, parseRouteKey } from "./route-key.ts";
import type { Route, RouteContext } from "./route.ts";
import { routes } from "./routes.ts";

/** How requests reach the API, and how their callers are identified. */
export type Transport =
  | { kind: "socket" }
  | {
      kind: "tcp";
      /** Runs first for every request, also for unknown paths. */
      guard: RequestHandler;
      /** Applies the caller's rate limit. */
      throttle: RequestHandler;
      /** @throws AppError("unauthenticated") */
      identify: (request: Request) => Caller;
    };

type ApiDeps = { useCases: UseCases; log: Log; transport: Transport; openApi: RouteContext["openApi"] };

/** Creates the express application for the route table. Without a transport it trusts every caller, as suits the local socket. */
export function createApi(useCases: UseCases, log: Log, transport: Transport = { kind: "socket" }): Express {
  let document: Record<string, unknown> | undefined;
  const app = express();
  app.disable("x-powered-by");
  if (transport.kind === "tcp") app.use(transport.guard);
  app.use(createRouter({ useCases, log, transport, openApi: () => (document ??= openApiDocument(routes)) }));
  app.use((request) => {
    throw new AppError("not-found", `there is no ${request.method} ${request.path}`, {
      reason: { code: "unknown-route" },
    });
  });
  app.use([apiPrefix, "/metrics"], errorHandler(log, sendProblemDetails));
  app.use(problemHandler(log));
  return app;
}

function createRouter(deps: ApiDeps): Router {
  const { transport } = deps;
  // Strict, so that an empty name in `/nodes/NAME` cannot address the whole collection.
  const [router, versioned] = [Router(), Router({ strict: true })];
  const entries = Object.entries<Route>(routes)
    .map(([text, route]) => ({ key: parseRouteKey(text), route }))
    .toSorted((left, right) => right.key.fixedQuery.length - left.key.fixedQuery.length);
  for (const { key, route } of entries) {
    const method = key.method.toLowerCase() as Lowercase<Method>;
    const matches: RequestHandler = ({ query }, _response, next) =>
      key.fixedQuery.every(([name, value]) => query[name] === value) ? next() : next("route");
    const before = transport.kind === "tcp" && route.interactive !== true ? [transport.throttle] : [];
    (key.isVersioned ? versioned : router)[method](
      key.path,
      matches,
      ...before,
      async (request, response) => {
        await handle(deps, key, route, request, response);
      },
    );
  }
  return router.use(versioned);
}

async function handle(
  { useCases, log, transport, openApi }: ApiDeps,
  key: ParsedRouteKey,
  route: Route,
  request: Request,
  response: Response,
): Promise<void> {
  const closed = new AbortController();
  response.once("close", () => closed.abort());
  const caller = transport.kind === "socket" ? await localCaller(request) : transport.identify(request);
  if (key.method !== "GET" && route.interactive !== true) logWhenDone(log, caller, request, response);
  requireRole(caller, route.role, `${key.method} ${key.path}`);
  if (route.localOnly === true && transport.kind !== "socket")
    throw new AppError("forbidden", `${key.method} ${key.path} is available only on the head's local socket`);
  await readJsonBody(request, response);
  // The body can arrive long after the headers.
  if (transport.kind === "tcp") transport.identify(request);
  const fields = requestFields(key, route.request, request);
  const command = printableHeader(request, "x-provision-command") ?? (key.isVersioned ? "api" : "unknown");
  const context = {
    ...useCases,
    caller,
    author: { user: caller.name, command },
    signal: closed.signal,
    openApi,
  };

  switch (route.kind) {
    case "json": {
      const pause = pacer();
      const value = await route.handler(fields, context);
      await pause();
      return sendJson(response, value);
    }
    case "text": {
      const text = await route.handler(fields, context);
      return void response.setHeader("content-type", route.contentType).end(text);
    }
    case "list":
      return streamList(response, route.field, await route.handler(fields, context));
    case "events": {
      const after = route.replay === undefined ? undefined : lastEventId(request);
      return streamEvents(response, {
        feed: await route.handler(fields, context),
        missed: after === undefined ? undefined : route.replay?.(fields, context, after),
        isAllowed: () => isStillAuthenticated(transport, request),
      });
    }
  }
}

/** Logs a request that can change something, whether or not it succeeds. */
function logWhenDone(log: Log, caller: Caller, request: Request, response: Response): void {
  const facts = {
    caller: caller.name,
    address: request.ip,
    method: request.method,
    url: request.originalUrl,
  };
  response.once("close", () =>
    log.info(
      { ...facts, status: response.headersSent ? response.statusCode : "disconnected" },
      "API request",
    ),
  );
}

function isStillAuthenticated(transport: Transport, request: Request): boolean {
  try {
    if (transport.kind === "tcp") transport.identify(request);
    return true;
  } catch {
    return false;
  }
}
