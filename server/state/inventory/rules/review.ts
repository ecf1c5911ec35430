import { AppError, limitErrors, type ValidationError } from "../../../base/lib/errors.ts";
import { pollSockets } from "../../../base/lib/slices.ts";
import type { Directory } from "../../model/directory.ts";
import { type Consent, refuseHazards } from "../../model/hazards.ts";
import { similarityKey } from "../../model/inventory-errors.ts";
import type { ClusterNode } from "../../model/node.ts";
import { proposedDirectory, touchedNodes } from "../affected-nodes.ts";
import type { Change, InventoryView } from "../change.ts";
import { type Comparison, type Outcomes, outcomesOf } from "../outcomes.ts";
import { withRequestErrors } from "../validate/report.ts";
import { newNamesOf } from "./new-names.ts";
import type { Notes, Proposed, Rules, Stages } from "./rule.ts";

/** A change that no rule has seen yet. `errors`, `warnings` and `hazards` are those that only the request shows. */
export type Draft = Pick<Notes, "errors" | "warnings" | "hazards"> & {
  change: Change;
  /** The resulting inventory, if the change was computed from a description of all of it. */
  whole?: Directory;
  /** True for a rollback. */
  restores?: boolean;
  /** The message that introduces invalid values, or a function that throws all errors in the terms of the request. */
  reject: string | ((errors: readonly ValidationError[]) => void | Promise<void>);
};

type StageNotes = Required<Omit<Notes, "rejection">> & Pick<Notes, "rejection">;

/** The result of all rules for a valid change. */
export type Verdict = Omit<StageNotes, "errors" | "rejection"> & { outcomes: Outcomes["shown"] };

/** @throws AppError("conflict") for the first hazard or refusal that the request has not accepted */
export function refuseUnaccepted(
  { hazards, refusals: [refusal] }: Verdict,
  options: Consent & { dryRun?: boolean | undefined },
): void {
  if (refusal !== undefined && options.force !== true && options.dryRun !== true) throw refusal;
  refuseHazards(hazards, options);
}

/** Runs the rules for one change. Whatever several rules need is computed once, and only on demand. */
export class Review implements Proposed {
  readonly change: Change;
  readonly view: InventoryView;
  readonly stored: Directory;
  readonly restores: boolean;
  readonly isWhole: boolean;
  readonly #draft: Draft;
  readonly #rules: Rules;
  readonly #notes = new Map<keyof Stages, Promise<StageNotes>>();
  #proposed: Directory | undefined;
  #touched: readonly ClusterNode[] | undefined;
  #outcomes: Promise<Outcomes> | undefined;

  constructor(draft: Draft, view: InventoryView, rules: Rules) {
    this.change = draft.change;
    this.view = view;
    this.stored = view.directory;
    this.restores = draft.restores === true;
    this.isWhole = draft.whole !== undefined;
    this.#draft = draft;
    this.#rules = rules;
    this.#proposed = draft.whole;
  }

  get proposed(): Directory {
    return (this.#proposed ??= proposedDirectory(this.stored, this.change));
  }

  get touched(): readonly ClusterNode[] {
    return (this.#touched ??= touchedNodes(this.change, this.stored, this.proposed));
  }

  readonly outcomes = (other?: Comparison): Promise<Outcomes> => {
    if (other !== undefined) return outcomesOf(other, this.#rules);
    const { change, stored, proposed } = this;
    this.#outcomes ??= outcomesOf(
      { change, stored, proposed, names: newNamesOf(change, stored, proposed)?.all },
      this.#rules,
    );
    return this.#outcomes;
  };

  /** Returns the notes of one stage. Only the first stage may run on a change with invalid values. */
  notes(stage: keyof Stages): Promise<StageNotes> {
    return this.#notes.getOrInsertComputed(stage, () => this.#run(stage));
  }

  /** Lets the rules that read the head's state run again. */
  forgetState(): void {
    this.#notes.delete("state");
  }

  /** Runs all stages that have not run yet. @throws AppError if the change is invalid, or cannot be forced */
  async verdict(): Promise<Verdict> {
    const { errors: ofRequest = [], warnings = [], hazards = [] } = this.#draft;
    const all: StageNotes[] = [];
    for (const stage of ["values", "results", "state"] as const) {
      const notes = await this.notes(stage);
      const errors = withRequestErrors(ofRequest, notes.errors);
      if (errors.length > 0) await this.#reject(errors, notes.rejection);
      all.push(notes);
    }
    return {
      warnings: [...all.flatMap((notes) => notes.warnings), ...warnings],
      hazards: [...all.flatMap((notes) => notes.hazards), ...hazards],
      refusals: all.flatMap((notes) => notes.refusals),
      outcomes: (await this.outcomes()).shown,
    };
  }

  async #run(stage: keyof Stages): Promise<StageNotes> {
    const all: Notes[] = [];
    await pollSockets();
    for (const rule of this.#rules[stage]) {
      const notes = await rule(this);
      all.push(notes);
      await pollSockets();
      if (stage !== "values" && (notes.errors ?? []).length > 0) break;
    }
    const { rejection } = all.find(({ errors = [] }) => errors.length > 0) ?? {};
    return {
      errors: all.flatMap(({ errors = [] }) => errors),
      ...(rejection && { rejection }),
      warnings: all.flatMap(({ warnings = [] }) => warnings),
      hazards: all.flatMap(({ hazards = [] }) => hazards),
      refusals: all.flatMap(({ refusals = [] }) => refusals),
    };
  }

  async #reject(errors: readonly ValidationError[], rejection: Notes["rejection"]): Promise<never> {
    const { reject } = this.#draft;
    if (typeof reject === "function") await reject(errors);
    const message = rejection?.message ?? (typeof reject === "string" ? reject : "the change is invalid");
    throw new AppError("invalid", message, {
      errors: limitErrors(errors, similarityKey),
      reason: rejection?.reason ?? { code: "invalid-values" },
    });
  }
}
