import { glob, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { systemClock } from "../lib/clock.ts";
import type { SnapshotResponse } from "../model/responses/head.ts";
import type { HeadFiles } from "../store/backups/contents.ts";
import type { UseCaseDeps } from "./deps.ts";

type Deps = Pick<UseCaseDeps, "config" | "database" | "tracker">;

/** Backs up the database with the configuration file and the administrator's templates. */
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
  async create(kind: "automatic" | "manual" | "temporary"): Promise<SnapshotResponse> {
    const { database, tracker } = this.#deps;
    try {
      await tracker.flush();
      const file = await database.backup(systemClock.nowMs(), { kind, files: await this.#headFiles() });
      if (kind !== "temporary") this.#failure = undefined;
      return { file };
    } catch (error) {
      this.#failure = error;
      throw error;
    }
  }

  /** A file that cannot be read is left out: it must not prevent the backup of the database. */
  async #headFiles(): Promise<HeadFiles> {
    const { file, templates: directory } = this.#deps.config;
    const templates = new Map<string, Uint8Array>();
    if (directory !== undefined) {
      for await (const name of glob("**/*.hbs", { cwd: directory })) {
        const content = await readIfPossible(join(directory, name));
        if (content !== undefined) templates.set(name, content);
      }
    }
    const configuration = await readIfPossible(file);
    return configuration === undefined ? { templates } : { configuration, templates };
  }
}

async function readIfPossible(file: string): Promise<Uint8Array | undefined> {
  try {
    return (await stat(file)).isFile() ? await readFile(file) : undefined;
  } catch {
    return undefined;
  }
}
