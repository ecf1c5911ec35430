import type { EventResponse } from "../state/model/responses/events.ts";
import type { BriefNodeResponse } from "../state/model/responses/nodes.ts";
import type { HeadClient } from "./client.ts";

/** Returns the nodes of a range (default: all) with the fields that a table shows. */
export function briefNodes(head: HeadClient, range?: string): Promise<readonly BriefNodeResponse[]> {
  return head.list("GET /api/v1/brief-nodes", { range });
}

/** Returns the names in a range (default: all). */
export async function nodeNames(head: HeadClient, range?: string): Promise<string[]> {
  return (await head.list("GET /api/v1/node-names", { range })).map(({ name }) => name);
}

/** Returns the last `count` events of a range (default: of all machines), oldest first. */
export async function recentEvents(
  head: HeadClient,
  count: number,
  range?: string,
): Promise<EventResponse[]> {
  return (await head.newest("GET /api/v1/events", count, { range })).toReversed();
}
