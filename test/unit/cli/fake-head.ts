import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import express from "express";
import { sendProblemDetails } from "../../../server/admin/api/problem-details.ts";
import { requestFields } from "../../../server/admin/api/request-fields.ts";
import { parseRouteKey } from "../../../server/admin/api/route-key.ts";
import type { Route } from "../../../server/admin/api/route.ts";
import { routes } from "../../../server/admin/api/routes.ts";
import { AppError, formatError, httpStatusOf, messageOf } from "../../../server/base/lib/errors.ts";

/**
 * The response for each route that a test expects: a value, an AppError, a `Stream`, an `Unchecked` response, or a function
 * that returns one of those for the fields of each request.
 */
export type Responses = { readonly [Key in keyof typeof routes]?: unknown };

/** The response of an event route. It stays open after its events unless `ends` is set. */
export class Stream {
  readonly events: readonly unknown[];
  readonly ends: boolean;

  constructor(events: readonly unknown[], { ends = false } = {}) {
    this.events = events;
    this.ends = ends;
  }
}

/** A response that breaks the API on purpose, such as one that is cut off. */
export class Unchecked {
  readonly send: (response: express.Response) => void;

  constructor(send: (response: express.Response) => void) {
    this.send = send;
  }
}

/** `fields` has the parsed values of the path, the query and the body. */
export type Request = { route: string; fields: unknown };

export type FakeHead = { directory: string; config: string; socket: string; requests: Request[] };

/** Returns a list that fits on one page. */
export function page(...items: readonly unknown[]): object {
  return { items, total: items.length };
}

/** Creates a directory with a configuration. No head listens on its socket. */
export function headDirectory(context: TestContext): FakeHead {
  const directory = mkdtempSync(join(tmpdir(), "provision-cli-"));
  context.after(() => rmSync(directory, { recursive: true, force: true }));
  const config = join(directory, "provision.yaml");
  const socket = join(directory, "api.sock");
  writeFileSync(config, configText(directory));
  return { directory, config, socket, requests: [] };
}

function configText(directory: string): string {
  return `interface: eth9
address: 10.9.0.1
subnet: 10.9.0.0/24
pool: 10.9.0.200-10.9.0.250
socket: ${directory}/api.sock
stateDirectory: ${directory}/state
imageStore: ${directory}/images
sharedDirectory: ${directory}/shared
`;
}

/**
 * Serves the responses until the test ends. The test fails if a request or a response does not match the schema of its
 * route, or if a request is for a route without a response.
 */
export async function fakeHead(context: TestContext, responses: Responses): Promise<FakeHead> {
  const head = headDirectory(context);
  const violations: string[] = [];
  const app = express()
    .set("strict routing", true)
    .use(express.json({ limit: Infinity }));
  for (const [text, given] of Object.entries(responses)) {
    const route = (routes as Record<string, Route | undefined>)[text];
    assert.ok(route, `the API has no route ${text}`);
    const key = parseRouteKey(text);
    app[key.method.toLowerCase() as "get"](key.path, (request, response) => {
      const fields = requestFields(key, request, route.request);
      head.requests.push({ route: text, fields });
      respond(
        route,
        typeof given === "function" ? (given as (fields: unknown) => unknown)(fields) : given,
        response,
      );
    });
  }
  app.use(() => assert.fail("the test has no response for this route"));
  app.use(((error: unknown, { method, url }, response, _next) => {
    const errors = error instanceof AppError ? error.errors.map(formatError) : [];
    const violation = [`fake head: ${method} ${url}: ${messageOf(error)}`, ...errors].join("\n");
    violations.push(violation);
    sendProblemDetails(response.status(500), new AppError("internal", violation));
  }) satisfies express.ErrorRequestHandler);
  const server = app.listen(head.socket);
  await once(server, "listening");
  context.after(() => {
    server.close();
    server.closeAllConnections();
    assert.deepEqual(violations, []);
  });
  return head;
}

function respond(route: Route, given: unknown, response: express.Response): void {
  if (given instanceof Unchecked) return given.send(response);
  if (given instanceof AppError) return sendProblemDetails(response.status(httpStatusOf[given.code]), given);
  assert.equal(
    given instanceof Stream,
    route.kind === "events",
    "only an event route responds with a stream",
  );
  const texts = (given instanceof Stream ? given.events : [given]).map((value) => JSON.stringify(value));
  for (const text of texts) route.response.parse(JSON.parse(text));
  if (!(given instanceof Stream)) return void response.type("json").end(texts[0]);
  // The head sends a comment between events when it is idle.
  response.type("text/event-stream").write(texts.map((text) => `data: ${text}\n\n:\n\n`).join(""));
  if (given.ends) response.end();
}
