import { systemClock } from "../lib/clock.ts";
import type { BackupResponse } from "../model/responses/head.ts";
import { collectHeadFiles } from "../store/backups/collect.ts";
import { sitePlaces } from "../store/head-files.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "config" | "database" | "directory" | "tracker">;

/** Backs up the database with the other files that the head needs. */
export class BackupUseCases {
  readonly #deps: Deps;
  #failure: unknown;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** The error of the latest backup, if it failed. */
  get failure(): unknown {
    return this.#failure;
  }

  /** Writes a backup to the backup directory. The caller deletes a `temporary` one. @throws AppError */
  async create(kind: "automatic" | "manual" | "temporary"): Promise<BackupResponse> {
    const { config, database, directory, tracker } = this.#deps;
    try {
      await tracker.flush();
      const files = await collectHeadFiles(config, sitePlaces(config, directory.services()));
      const file = await database.backup(systemClock.nowMs(), { kind, files });
      if (kind !== "temporary") this.#failure = undefined;
      return { file, omitted: [...files.omitted] };
    } catch (error) {
      this.#failure = error;
      throw error;
    }
  }
}
