import type { StoredProblem } from "../model/responses/head.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "database" | "catalog" | "running" | "slurm">;

/** Earlier releases did not enforce these limits, and a cluster keeps that until its administrator has chosen. */
const unenforcedLimits = {
  subject: "Slurm's limits",
  message: "Provision does not keep jobs to the memory and the GPUs that they request",
  hint: "provision slurm enable --enforce-limits, or --no-enforce-limits to keep this",
} as const;

/** Finds stored data that is damaged or that this version cannot read, and stored defaults that it would not choose. */
export class StoredDataUseCases {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  problems(): StoredProblem[] {
    const { database, catalog, running, slurm } = this.#deps;
    // A running head must keep answering packets. It verifies all tables with each backup instead.
    if (running() === undefined) database.checkDisplayedTables();
    const problem = database.health.problem();
    return [
      ...(problem === undefined
        ? []
        : [
            {
              subject: "database",
              message: problem.message,
              hint: problem.hint ?? "provision status",
            } as const,
          ]),
      ...catalog
        .unreadable()
        .map(({ message, hint }) => ({ subject: "image store", message, hint }) as const),
      ...(slurm.setup !== undefined && slurm.setup.enforceLimits === undefined ? [unenforcedLimits] : []),
    ];
  }
}
