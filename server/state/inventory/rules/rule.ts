import type { AppError, ValidationError } from "../../../base/lib/errors.ts";
import type { Directory } from "../../model/directory.ts";
import type { InventoryReason } from "../../model/inventory-errors.ts";
import type { ClusterNode } from "../../model/node.ts";
import type { Hazard } from "../../model/responses/changes.ts";
import type { Change, InventoryView } from "../change.ts";
import type { Comparison, DerivedResults, Outcomes } from "../outcomes.ts";

/** This is all that a rule knows about a change. It does not include the request, so every way into the inventory is judged alike. */
export type Proposed = {
  readonly change: Change;
  readonly view: InventoryView;
  readonly stored: Directory;
  /** The inventory after the change. */
  readonly proposed: Directory;
  /** The nodes of `proposed` that are new, are updated, or inherit a changed group or template. */
  readonly touched: readonly ClusterNode[];
  /** True for a rollback, which may bring back what the rules would refuse as a new value. */
  readonly restores: boolean;
  /** True if the change was computed from a description of the whole inventory. */
  readonly isWhole: boolean;
  /** Returns what the change, or another one, does to the files of nodes and to the members of services and partitions. */
  outcomes: (other?: Comparison) => Promise<Outcomes>;
};

/** A rule returns these notes. It may also throw an AppError, which refuses the change as it is. */
export type Notes = {
  /** These make the change invalid. Their paths start with `node`, `group` or `service` and the name. */
  errors?: readonly ValidationError[];
  /** The message that introduces `errors`. Default: the one of the plan. */
  rejection?: { message: string; reason: InventoryReason };
  warnings?: readonly string[];
  /** The request must accept each of these, even in a dry run of a command. */
  hazards?: readonly Hazard[];
  /** The request must have `force` if there are any of these. A dry run only reports them. */
  refusals?: readonly AppError[];
};

export type Rule = (proposed: Proposed) => Notes | Promise<Notes>;

/** The stages run in this order. An error ends the review, in the first stage only after all of its rules. */
export type Stages = {
  /** These rules decide whether the inventory is valid, so they must accept any value. */
  values: readonly Rule[];
  /** These rules depend only on the inventory and the files, so their notes hold for as long as a plan does. */
  results: readonly Rule[];
  /** These rules read what can differ when a reviewed plan is applied, such as which nodes are up. They run again then. */
  state: readonly Rule[];
};

export type Rules = Stages & DerivedResults;
