import type { ImageArchitecture } from "../model/image-architecture.ts";
import type { Database } from "./database.ts";
import { upsertInto } from "./statements.ts";

export type FailedBuild = { image: string; architecture: ImageArchitecture; atMs: number; error: string };

const key = "failed-builds";

/** Stores the scheduled builds whose last run has failed. The next run may be a month away, so a restart must not forget them. */
export class FailedBuildStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  async all(): Promise<FailedBuild[]> {
    const row = await this.#database.db
      .selectFrom("settings")
      .select("value")
      .where("key", "=", key)
      .executeTakeFirst();
    return row === undefined ? [] : (this.#database.parse(row.value) as FailedBuild[]);
  }

  async save(builds: readonly FailedBuild[]): Promise<void> {
    await this.#database.write([
      { sql: upsertInto("settings", "key", ["value"]), rows: [[key, JSON.stringify(builds)]] },
    ]);
  }
}
