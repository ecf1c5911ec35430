import { z } from "zod";
import type { LazyList } from "../lib/lazy-list.ts";
import type { EventResponse } from "../model/responses.ts";
import type { EventFeed } from "../services/events.ts";
import type { Services } from "../services/services.ts";
import type { Author } from "../store/history-store.ts";

/** The services, and the author that the history records for this request. */
export type RouteContext = Services & { author: Author };

type Definition<Request, Response, Result> = {
  /** Parses the path parameters together with the query (GET) or the body (other methods). Absent: input is ignored. */
  request?: z.ZodType<Request>;
  /** Describes the JSON that is sent. It types the client and is checked by tests, not on each request. */
  response: z.ZodType<Response>;
  handler(request: Request, context: RouteContext): Result | Promise<Result>;
};

type JsonRoute<Request, Response> = Definition<Request, Response, Response> & { kind: "json" };

type ListRoute<Request, Response, Item> = Definition<Request, Response, LazyList<Item>> & {
  kind: "list";
  field: string;
};

type EventRoute<Request> = Definition<Request, EventResponse, EventFeed> & { kind: "events" };

export type Route = JsonRoute<unknown, unknown> | ListRoute<unknown, unknown, unknown> | EventRoute<unknown>;

/** Defines a route that responds with one JSON value. */
export function jsonRoute<Response, Request = undefined>(
  definition: Definition<Request, Response, NoInfer<Response>>,
): JsonRoute<Request, Response> {
  return { kind: "json", ...definition };
}

/** Defines a route that streams `{ [field]: [item, ...] }`, for lists too long to build in memory. */
export function listRoute<Field extends string, Item, Request = undefined>({
  item,
  ...definition
}: Omit<Definition<Request, never, LazyList<NoInfer<Item>>>, "response"> & {
  field: Field;
  item: z.ZodType<Item>;
}): ListRoute<Request, Record<Field, readonly Item[]>, Item> {
  const response = z.record(z.literal(definition.field), z.array(item));
  return { kind: "list", response, ...definition };
}

/** Defines a route that sends server-sent events. `response` describes the data of one event. */
export function eventRoute<Request>(
  definition: Definition<Request, EventResponse, EventFeed>,
): EventRoute<Request> {
  return { kind: "events", ...definition };
}
