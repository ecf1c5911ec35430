import type { JsonRouteKey } from "../../api/routes.ts";
import type { ChangeResponse } from "../../../state/model/responses/changes.ts";
import type { UseCases } from "../../use-cases/use-cases.ts";
import type { Author } from "../../../state/store/history-store.ts";
import type { Values } from "../text.ts";

/** An input of a form. `choices` are suggestions. `lines` makes it a text area. */
export type Field = {
  name: string;
  label: string;
  help?: string;
  example?: string;
  lines?: boolean;
  choices?: (useCases: UseCases) => Promise<readonly string[]>;
};

/** What an action would do, or did. */
export type Outcome = Pick<ChangeResponse, "lines" | "failed"> & {
  /** Consequences that the user should know before applying. */
  notes?: readonly string[];
  /** Identifies the plan to the service, if the service checks plans itself. */
  hash?: string;
};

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
export type Action = {
  /** The API route that makes the same change. Planning and applying require its role. */
  route: JsonRouteKey;
  /** The text of its buttons. */
  verb: string;
  /** The field that names what it acts on. `range` may also be given as a selection in the node list. */
  subject: string;
  /** Further values of the button that the plan passes on when it is applied. */
  carries?: readonly string[];
  /** Returns the heading of the dialog. Default: the verb and the subject. */
  title?: (values: Values) => string;
  isDestructive?: boolean;
  /** Inputs of a form that comes before the plan. */
  fields?: readonly Field[];
  /** Returns the current values of the fields. The action then receives each as `was.NAME` too. */
  current?: (values: Values, useCases: UseCases) => Promise<Readonly<Record<string, string>>>;
  /** Check boxes next to the plan. With `isNumber`, an input for a number that does not change the plan. */
  options?: readonly { name: string; label: string; isNumber?: boolean }[];
  /** Set if pages show the plan next to the button, so that it is applied without a dialog. */
  isPlannedInline?: boolean;
  /** Set if the plan is slow to make and cannot affect other nodes when it is out of date. It is then not made again. */
  skipsRecheck?: boolean;
  run: (values: Values, context: ActionContext) => Promise<Outcome>;
};
