import type { Database } from "./database.ts";
import { pagesOf } from "./pages.ts";
import { onConflict } from "./statements.ts";

type Table = "tpm_enrolments" | "bmc_accounts";

/**
 * Stores one JSON value for each machine ID. A value outlives its node, because a rollback can bring the node back with its secrets. It
 * must then still need its TPM, and the head must still be able to power it on.
 */
export class MachineValuesStore<T> {
  readonly #database: Database;
  readonly #table: Table;

  constructor(database: Database, table: Table) {
    this.#table = table;
    this.#database = database;
  }

  /** Saves the values atomically, and resolves when they are on disk. Undefined deletes one. */
  async saveAll(values: readonly (readonly [machineId: string, value: T | undefined])[]): Promise<void> {
    await this.#database.write([
      {
        sql: `insert into ${this.#table} (machine_id, value) values (?, ?) ${onConflict("machine_id", ["value"])}`,
        rows: values.flatMap(([id, value]) => (value === undefined ? [] : [[id, JSON.stringify(value)]])),
      },
      {
        sql: `delete from ${this.#table} where machine_id = ?`,
        rows: values.flatMap(([id, value]) => (value === undefined ? [[id]] : [])),
      },
    ]);
  }

  async all(): Promise<Map<string, T>> {
    const found = new Map<string, T>();
    const query = this.#database.db.selectFrom(this.#table).selectAll().orderBy("id");
    for await (const rows of pagesOf("id", (last) => query.where("id", ">", last)))
      for (const row of rows) found.set(row.machine_id, this.#database.parse(row.value) as T);
    return found;
  }
}
