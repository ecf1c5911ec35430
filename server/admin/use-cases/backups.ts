import { systemClock } from "../../base/lib/clock.ts";
import { recipesForBackup } from "../../nodes/image/saved-recipes.ts";
import type { BackupResponse } from "../../state/model/responses/head.ts";
import { collectHeadFiles } from "../../state/store/backups/collect.ts";
import { missingMount, recordMount } from "../../state/store/backups/destination-mounts.ts";
import { incompleteText, type Omission, sitePlaces } from "../../state/store/head-files.ts";
import { backupDirectory } from "../../state/store/state-files.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "config" | "catalog" | "database" | "directory" | "tracker" | "hooks">;

/** Backs up the database with the other files that the head needs. */
export class BackupUseCases {
  readonly #deps: Deps;
  #failure: unknown;
  #hasSucceeded = false;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** The error of the latest backup, if it failed or is incomplete. */
  get failure(): unknown {
    return this.#failure;
  }

  /** True once this process has written a backup. */
  get hasSucceeded(): boolean {
    return this.#hasSucceeded;
  }

  /** Writes a backup to the backup directory. The caller deletes a `temporary` one. @throws AppError */
  async create(kind: "nightly" | "automatic" | "manual" | "temporary"): Promise<BackupResponse> {
    const { config, catalog, database, directory, tracker, hooks } = this.#deps;
    try {
      await tracker.flush();
      const ofFeatures = await Promise.all(
        hooks.map(async (each) => each.beforeBackup?.(kind === "nightly" || kind === "automatic") ?? []),
      );
      const collected = await collectHeadFiles(config, sitePlaces(config, directory.services()));
      const recipes = recipesForBackup(config.imageStore, catalog);
      const files = {
        files: [...collected.files, ...recipes.files],
        omitted: [...collected.omitted, ...recipes.omitted, ...ofFeatures.flat()],
      };
      const ofHistory: Omission[] = [];
      const onOmission = (omission: Omission): void => void ofHistory.push(omission);
      const file = await database.backup(systemClock.nowMs(), { kind, files, onOmission });
      if (kind !== "temporary")
        [this.#failure, this.#hasSucceeded] = [this.#checkMount() ?? incompleteText(files.omitted), true];
      return { file, omitted: [...files.omitted, ...ofHistory] };
    } catch (error) {
      this.#failure = error;
      throw error;
    }
  }

  /** Returns a text if the backup directory lacks its file system. A backup in the empty mount point is better than none. */
  #checkMount(): string | undefined {
    const { stateDirectory } = this.#deps.config;
    const directory = backupDirectory(stateDirectory);
    const missing = missingMount(stateDirectory, directory);
    if (missing === undefined) return void recordMount(stateDirectory, directory);
    return `it is in the empty mount point ${missing}, which is not mounted`;
  }
}
