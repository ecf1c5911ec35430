import type * as FlagAdapter from "../../../api/flag-adapter.ts";
import type { AddNodesFlags, GroupFlags, UpdateNodesFlags } from "../../../api/flag-requests.ts";
import { AppError } from "../../../lib/errors.ts";
import type {
  ChangeResponse,
  RemoveGroupRequest,
  RemoveNodesRequest,
} from "../../../model/change-requests.ts";
import type { HeadClient } from "../../client.ts";

/** Loads the flag parsers on first use, so that other commands start without them. */
function flagAdapter(): Promise<typeof FlagAdapter> {
  return import("../../../api/flag-adapter.ts");
}

export async function addNodes(head: HeadClient, flags: AddNodesFlags): Promise<ChangeResponse> {
  const { addNodesFromFlags } = await flagAdapter();
  const typed = addNodesFromFlags(flags, (request) => head.call("POST /api/inventory/nodes", request));
  return withFallback(typed, () => head.call("POST /api/nodes", flags));
}

export async function updateNodes(head: HeadClient, flags: UpdateNodesFlags): Promise<ChangeResponse> {
  const { updateNodesFromFlags } = await flagAdapter();
  const typed = updateNodesFromFlags(flags, (request) => head.call("PATCH /api/inventory/nodes", request));
  return withFallback(typed, () => head.call("PATCH /api/nodes", flags));
}

export async function removeNodes(head: HeadClient, request: RemoveNodesRequest): Promise<ChangeResponse> {
  const { flagResponse } = await flagAdapter();
  const typed = flagResponse(head.call("DELETE /api/inventory/nodes", request));
  return withFallback(typed, () => head.call("DELETE /api/nodes", request));
}

/** Adds (POST) or updates (PATCH) a group. */
export async function saveGroup(
  head: HeadClient,
  method: "POST" | "PATCH",
  flags: GroupFlags,
): Promise<ChangeResponse> {
  const { saveGroupFromFlags } = await flagAdapter();
  const typed = saveGroupFromFlags(flags, (request) => head.call(`${method} /api/inventory/groups`, request));
  return withFallback(typed, () => head.call(`${method} /api/groups`, flags));
}

export async function removeGroup(head: HeadClient, request: RemoveGroupRequest): Promise<ChangeResponse> {
  const { flagResponse } = await flagAdapter();
  const typed = flagResponse(head.call("DELETE /api/inventory/groups", request));
  return withFallback(typed, () => head.call("DELETE /api/groups", request));
}

/** During an upgrade, the running head may be a release without the typed routes. It gets the flags as text. */
async function withFallback(
  typed: Promise<ChangeResponse>,
  asText: () => Promise<ChangeResponse>,
): Promise<ChangeResponse> {
  try {
    return await typed;
  } catch (error) {
    const isUnknownRoute =
      error instanceof AppError &&
      error.code === "not-found" &&
      /^there is no [A-Z]+ \/api\/inventory\//.test(error.message);
    if (!isUnknownRoute) throw error;
    return asText();
  }
}
