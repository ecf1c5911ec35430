import { routes } from "../../api/routes.ts";
import { AppError } from "../../../base/lib/errors.ts";
import { clipped } from "../../../base/lib/limits.ts";
import { hasRole } from "../../../state/model/access.ts";
import { priorityNames } from "../../../state/model/node-log.ts";
import type { LogEntryResponse } from "../../../state/model/responses/logs.ts";
import { errorView } from "../error-view.ts";
import type { PageRequest } from "./page.ts";

const maxEntries = 100;

/** Returns the latest entries of a node's journal, newest first, or the reason why there are none. */
export async function nodeLog(name: string, { useCases, caller }: PageRequest): Promise<object> {
  const { role } = routes["GET /api/v1/logs"];
  if (!hasRole(caller, role)) return { reason: { message: `Reading logs requires the role ${role}.` } };
  try {
    const entries = await useCases.nodeLogs.recent({ range: name, limit: maxEntries });
    return { entries: entries.toReversed().map(entryRow) };
  } catch (error) {
    if (!(error instanceof AppError)) throw error;
    return { reason: errorView(error) };
  }
}

function entryRow({ atMs, priority, identifier, message }: LogEntryResponse): object {
  const warning = priorityNames.indexOf("warning");
  return {
    atMs,
    identifier: clipped(identifier, 60),
    message: clipped(message, 1000),
    level: priority <= warning ? priorityNames[priority] : "",
    tone: priority < warning ? "failed" : priority === warning ? "degraded" : "off",
  };
}
