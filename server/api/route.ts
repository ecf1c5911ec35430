import { z } from "zod";
import { type LazyList, lazyList } from "../lib/lazy-list.ts";
import { limits } from "../lib/limits.ts";
import { pacer } from "../lib/steps.ts";
import type { Caller, Role } from "../model/access.ts";
import type { UseCases } from "../use-cases/use-cases.ts";
import type { Author } from "../store/history-store.ts";
import type { RouteKey } from "./route-key.ts";

/** The use cases, and what is known about the request besides its fields. */
export type RouteContext = UseCases & {
  caller: Caller;
  /** What the history records for this request. */
  author: Author;
  /** Aborted when the client disconnects or the response is complete. */
  signal: AbortSignal;
  /** Returns the OpenAPI document. */
  openApi: () => Record<string, unknown>;
};

type Access = {
  /** One line for the OpenAPI document. */
  summary: string;
  /** The least role that may call the route. Anything that reveals a secret or changes what nodes run needs `admin`. */
  role: Role;
  /** Refuses the route over TCP. For routes that are useful only with access to the head's files. */
  localOnly?: true;
  /** Exempts the route from the log and the rate limit. For the traffic of a session, such as the keys typed into a console. */
  interactive?: true;
};

type Definition<Request, Response, Result> = Access & {
  /**
   * Parses the path parameters together with the query (GET, DELETE) or the body (POST, PATCH). It must be an object
   * schema. Query parameters are converted to the booleans, numbers and lists that it expects.
   */
  request?: z.ZodType<Request>;
  /** Describes the JSON that is sent. It types the client and is checked by tests, not on each request. */
  response: z.ZodType<Response>;
  handler(request: Request, context: RouteContext): Result | Promise<Result>;
};

/** Calls `listener` for each new item. Returns a function that unsubscribes. */
export type Feed<Item> = (listener: (item: Item) => void) => () => void;

export type Page<Item> = { items: readonly Item[]; total: number; nextOffset?: number };

type Items<Item> = LazyList<Item> | readonly Item[];

type PageRequest = { limit?: number; offset?: number };

type JsonRoute<Request, Response> = Definition<Request, Response, Response> & { kind: "json" };

type TextRoute<Request> = Definition<Request, string, string> & { kind: "text"; contentType: string };

type ListRoute<Request, Response, Item> = Definition<Request, Response, LazyList<Item>> & {
  kind: "list";
  field: string;
};

type EventDefinition<Request, Item> = Definition<Request, Item, Feed<NoInfer<Item>>> & {
  /** Makes the stream resumable: yields the stored items after `Last-Event-ID`. The ID of an item is its `sequence`. */
  replay?(request: Request, context: RouteContext, afterSequence: number): AsyncIterable<NoInfer<Item>>;
};

type EventRoute<Request, Item> = EventDefinition<Request, Item> & { kind: "events" };

export type Route =
  | JsonRoute<unknown, unknown>
  | TextRoute<unknown>
  | ListRoute<unknown, unknown, unknown>
  | EventRoute<unknown, unknown>;

export type RouteTable = { [Key in RouteKey]?: Route };

/** Defines a route that responds with one JSON value. */
export function jsonRoute<Response, Request = undefined>(
  definition: Definition<Request, Response, NoInfer<Response>>,
): JsonRoute<Request, Response> {
  return { kind: "json", ...definition };
}

/** Defines a route that responds with text. */
export function textRoute<Request = undefined>(
  definition: Omit<TextRoute<Request>, "kind" | "response">,
): TextRoute<Request> {
  return { kind: "text", response: z.string(), ...definition };
}

export const defaultPageItems = 100;

/** The query parameter `limit` of every route that returns pages. */
export const pageLimit = z
  .int()
  .min(1)
  .max(limits.pageItems)
  .exactOptional()
  .describe(`The maximum number of items to return. Default: ${defaultPageItems}.`);

/** Items computed between two pauses for the event loop. */
const itemsAtOnce = 50;

/** Defines a route that responds with one page of a list. It adds the parameters `limit` and `offset` to `filter`. */
export function pageRoute<Item, Filter extends object = object>({
  item,
  filter,
  items,
  ...access
}: Access & {
  filter?: z.ZodType<Filter> & Pick<z.ZodObject, "shape">;
  item: z.ZodType<Item>;
  items: (filter: Filter, context: RouteContext) => Items<NoInfer<Item>> | Promise<Items<NoInfer<Item>>>;
}): JsonRoute<Filter & PageRequest, Page<Item>> {
  const request: z.ZodType = z.strictObject({
    ...filter?.shape,
    limit: pageLimit,
    offset: z.int().min(0).exactOptional().describe("The number of items to skip."),
  });
  return jsonRoute({
    ...access,
    request: request as z.ZodType<Filter & PageRequest>,
    response: z.strictObject({
      items: z.array(item).readonly(),
      total: z.int(),
      nextOffset: z.int().exactOptional().describe("The offset of the next page. Absent on the last page."),
    }),
    handler: async (fields, context) => {
      const found = await items(fields, context);
      return pageOf("map" in found ? lazyList(found, (some) => some) : found, fields);
    },
  });
}

async function pageOf<Item>(
  list: LazyList<Item>,
  { limit = defaultPageItems, offset = 0 }: PageRequest,
): Promise<Page<Item>> {
  const end = Math.min(offset + limit, list.length);
  const items: Item[] = [];
  const pause = pacer();
  for (let at = offset; at < end; at += itemsAtOnce) {
    items.push(...(await list.slice(at, Math.min(at + itemsAtOnce, end))));
    await pause();
  }
  return { items, total: list.length, ...(end < list.length ? { nextOffset: end } : {}) };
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
export function eventRoute<Item, Request = undefined>(
  definition: EventDefinition<Request, Item>,
): EventRoute<Request, Item> {
  return { kind: "events", ...definition };
}
