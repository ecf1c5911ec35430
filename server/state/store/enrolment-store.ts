import type { Enrolment } from "../model/node-identity.ts";
import type { Database } from "./database.ts";
import { pagesOf } from "./pages.ts";
import { onConflict } from "./statements.ts";

/**
 * Stores the TPM of each node by its machine ID. An enrolment outlives its node, because a rollback can bring the node back with its
 * secrets, and it must then still need its TPM.
 */
export class EnrolmentStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Saves the enrolments atomically, and resolves when they are on disk. Undefined deletes one. */
  async saveAll(
    values: readonly (readonly [machineId: string, enrolment: Enrolment | undefined])[],
  ): Promise<void> {
    await this.#database.write([
      {
        sql: `insert into tpm_enrolments (machine_id, value) values (?, ?) ${onConflict("machine_id", ["value"])}`,
        rows: values.flatMap(([id, value]) => (value === undefined ? [] : [[id, JSON.stringify(value)]])),
      },
      {
        sql: "delete from tpm_enrolments where machine_id = ?",
        rows: values.flatMap(([id, value]) => (value === undefined ? [[id]] : [])),
      },
    ]);
  }

  async all(): Promise<Map<string, Enrolment>> {
    const found = new Map<string, Enrolment>();
    const query = this.#database.db.selectFrom("tpm_enrolments").selectAll().orderBy("id");
    for await (const rows of pagesOf("id", (last) => query.where("id", ">", last)))
      for (const row of rows) found.set(row.machine_id, this.#database.parse(row.value) as Enrolment);
    return found;
  }
}
