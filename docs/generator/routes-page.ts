import type { Route } from "../../server/admin/api/route.ts";
import { parseRouteKey } from "../../server/admin/api/route-key.ts";
import { routes } from "../../server/admin/api/routes.ts";
import { actions } from "../../server/admin/dashboard/actions/action-table.ts";
import { operationList } from "../../server/admin/use-cases/operations.ts";
import { page, table } from "./markdown.ts";

/** Renders `docs/routes.md`: every route of the REST API with its role. */
export function renderRoutesPage(): string {
  const buttons = Map.groupBy(actions.values(), ({ route }): string => route);
  const rows = Object.entries<Route>(routes)
    .toSorted(([a], [b]) => parseRouteKey(a).path.localeCompare(parseRouteKey(b).path, "en"))
    .map(([key, { role, localOnly, summary }]) => [
      routeText(key),
      localOnly === true ? "Local socket only" : `\`${role}\``,
      summary,
      [...new Set(buttons.get(key)?.map(({ verb }) => verb))].join(", "),
    ]);
  return page("Route reference", [
    "This page lists the routes of the [REST API](api.md). The role is the least one that may call the route, or use the dashboard's buttons in the last column. `/api/v1/openapi.json` describes the fields.",
    table(["Route", "Role", "Purpose", "Dashboard"], rows),
    "## Recorded actions",
    "The history records these routes as actions, together with the commands and buttons that call them. It records changes to the inventory separately.",
    operationList
      .filter(([, operation]) => "history" in operation)
      .map(([key]) => `- ${routeText(key)}`)
      .join("\n"),
  ]);
}

function routeText(key: string): string {
  return `\`${key.replaceAll(/:(\w+)/g, "{$1}")}\``;
}
