import { AppError } from "../base/lib/errors.ts";
import type { PlanRequest } from "../state/model/requests.ts";
import type { SiteFilesResponse } from "../state/model/responses/changes.ts";
import type { HeadClient } from "./client.ts";

/** Returns the templates, Slurm's files and image definitions that a head has stored. An earlier release has none. */
export async function storedSiteFiles(head: HeadClient): Promise<SiteFilesResponse> {
  try {
    return await head.call("GET /api/v1/cluster/files");
  } catch (error) {
    if (isOlderHead(error)) return { files: [], outranked: [], secret: [] };
    throw error;
  }
}

/** Sends a site. The head of an earlier release gets only the inventory, and the response says so. */
export async function sendSite<Response extends { warnings?: readonly string[] }>(
  request: PlanRequest,
  send: (request: PlanRequest) => Promise<Response>,
): Promise<Response> {
  try {
    return await send(request);
  } catch (error) {
    const { siteFiles, unreadFiles = [], ...inventory } = request;
    if (siteFiles === undefined || !isOlderHead(error)) throw error;
    const response = await send(inventory);
    const warning =
      "the head runs an older release, which neither checks nor stores these templates, Slurm files and image definitions";
    return siteFiles.length + unreadFiles.length === 0
      ? response
      : { ...response, warnings: [...(response.warnings ?? []), warning] };
  }
}

function isOlderHead(error: unknown): boolean {
  return error instanceof AppError && error.reason?.code === "older-head";
}
