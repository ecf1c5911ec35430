import { randomBytes } from "node:crypto";
import type { SnapshotAnswer } from "../model/answers.ts";
import type { ServiceDeps } from "./deps.ts";

type Deps = Pick<ServiceDeps, "database">;

/** Copies the database for the sandboxed head of a simulation. */
export class SnapshotService {
  readonly #deps: Deps;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Writes a copy, secrets included, to the state directory. The caller deletes it. */
  async create(): Promise<SnapshotAnswer> {
    return { file: await this.#deps.database.snapshot(`snapshot-${randomBytes(8).toString("hex")}.db`) };
  }
}
