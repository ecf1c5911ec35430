import type * as FlagAdapter from "../../../api/flag-adapter.ts";
import type { AddNodesFlags, GroupFlags, UpdateNodesFlags } from "../../../api/flag-requests.ts";
import { AppError } from "../../../lib/errors.ts";
import type { ChangeResponse } from "../../../model/responses/changes.ts";
import type { HeadClient } from "../../client.ts";

/** Loads the flag parsers on first use, so that other commands start without them. */
function flagAdapter(): Promise<typeof FlagAdapter> {
  return import("../../../api/flag-adapter.ts");
}

export async function addNodes(head: HeadClient, flags: AddNodesFlags): Promise<ChangeResponse> {
  const { addNodesFromFlags } = await flagAdapter();
  const typed = addNodesFromFlags(flags, (request) => head.call("POST /api/v1/nodes", request));
  return withFallback(typed, () => head.call("POST /api/nodes", flags));
}

export async function updateNodes(head: HeadClient, flags: UpdateNodesFlags): Promise<ChangeResponse> {
  const { updateNodesFromFlags } = await flagAdapter();
  const typed = updateNodesFromFlags(flags, (request) => head.call("PATCH /api/v1/nodes", request));
  return withFallback(typed, () => head.call("PATCH /api/nodes", flags));
}

/** Adds (POST) or updates (PATCH) a group. */
export async function saveGroup(
  head: HeadClient,
  method: "POST" | "PATCH",
  flags: GroupFlags,
): Promise<ChangeResponse> {
  const { saveGroupFromFlags } = await flagAdapter();
  const route = method === "POST" ? "POST /api/v1/groups" : "PATCH /api/v1/groups/:name";
  const typed = saveGroupFromFlags(flags, (request) => head.call(route, request));
  return withFallback(typed, () => head.call(`${method} /api/groups`, flags));
}

/** During an upgrade, the running head may be a release without the typed routes. It gets the flags as text. */
async function withFallback(
  typed: Promise<ChangeResponse>,
  asText: () => Promise<ChangeResponse>,
): Promise<ChangeResponse> {
  try {
    return await typed;
  } catch (error) {
    if (error instanceof AppError && error.reason?.code === "unknown-route") return asText();
    throw error;
  }
}
