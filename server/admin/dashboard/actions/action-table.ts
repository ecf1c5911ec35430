import { routes } from "../../api/routes.ts";
import type { Role } from "../../../state/model/access.ts";
import type { Action } from "./action.ts";
import { httpServiceActions } from "./http-services.ts";
import { imageActions } from "./images.ts";
import { inventoryActions } from "./inventory.ts";
import { operationActions } from "./operations.ts";

/** All actions, by the name in their URL. The history records that name as the command. */
export const actions: ReadonlyMap<string, Action> = new Map(
  Object.entries({ ...inventoryActions, ...operationActions, ...imageActions, ...httpServiceActions }),
);

/** Returns the least role that may run an action. */
export function roleFor({ route }: Action): Role {
  return routes[route].role;
}
