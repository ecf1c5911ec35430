import type { SlurmSetup } from "../model/slurm.ts";
import type { Database } from "./database.ts";
import { insertInto, onConflict } from "./statements.ts";

const key = "slurm";
const saveSetting = `${insertInto("settings", ["key", "value"])} ${onConflict("key", ["value"])}`;

/** Stores the Slurm setup. */
export class SlurmStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Returns undefined if Slurm is disabled. */
  async load(): Promise<SlurmSetup | undefined> {
    const row = await this.#database.db
      .selectFrom("settings")
      .select("value")
      .where("key", "=", key)
      .executeTakeFirst();
    return row === undefined ? undefined : (this.#database.parse(row.value) as SlurmSetup);
  }

  async save(setup: SlurmSetup | undefined): Promise<void> {
    await this.#database.write([
      setup === undefined
        ? { sql: "delete from settings where key = ?", rows: [[key]] }
        : { sql: saveSetting, rows: [[key, JSON.stringify(setup)]] },
    ]);
  }
}
