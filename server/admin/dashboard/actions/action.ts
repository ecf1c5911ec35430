import type { Dialog, Outcome } from "../../../state/model/operation.ts";
import type { JsonRouteKey } from "../../api/routes.ts";
import type { UseCases } from "../../use-cases/use-cases.ts";
import type { Author } from "../../../state/store/history-store.ts";
import type { Values } from "../text.ts";

/** `hash` is that of the plan which the user has seen. */
export type ActionContext = {
  useCases: UseCases;
  author: Author;
  dryRun: boolean;
  /** Aborted when the browser has closed the connection. */
  signal: AbortSignal;
  hash?: string | undefined;
};

/** A change that a user can make. It runs twice: as a dry run for the plan, and again when the user applies that. */
export type Action = Dialog<UseCases> & {
  /** The API route that makes the same change. Planning and applying require its role. */
  route: JsonRouteKey;
  run: (values: Values, context: ActionContext) => Promise<Outcome>;
};
