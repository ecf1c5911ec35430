import { randomBytes } from "node:crypto";
import type { SnapshotResponse } from "../../state/model/responses/head.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "database">;

/** Copies the database for the sandboxed head of a simulation. */
export class SnapshotUseCases {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Writes a copy, secrets included, to the state directory. The caller deletes it. */
  async create(): Promise<SnapshotResponse> {
    return { file: await this.#deps.database.snapshot(`snapshot-${randomBytes(8).toString("hex")}.db`) };
  }
}
