import type { Database } from "./database.ts";
import { onConflict } from "./statements.ts";

/** Tables that have at most one JSON value for each node. */
type Table = "node_storage" | "wipe_orders" | "member_keys" | "job_rules" | "node_addresses";

/** Rows read at once. */
const rowsAtOnce = 5000;

/** A JSON value for each node that has one, in the database. A method that has returned is on the disk. */
export class NodeValuesStore<T> {
  readonly #database: Database;
  readonly #table: Table;

  constructor(database: Database, table: Table) {
    this.#database = database;
    this.#table = table;
  }

  save(nodeId: number, value: T): Promise<void> {
    return this.saveAll([[nodeId, value]]);
  }

  /** All or none. Undefined takes a node's away; a node that has been removed since is passed over. */
  async saveAll(values: readonly (readonly [nodeId: number, value: T | undefined])[]): Promise<void> {
    const table = this.#table;
    const kept = values.filter(([, value]) => value !== undefined);
    const gone = values.filter(([, value]) => value === undefined);
    await this.#database.write([
      {
        sql: `insert into ${table} (value, node_id) select ?, id from nodes where id = ? ${onConflict("node_id", ["value"])}`,
        rows: kept.map(([nodeId, value]) => [JSON.stringify(value), nodeId]),
      },
      { sql: `delete from ${table} where node_id = ?`, rows: gone.map(([nodeId]) => [nodeId]) },
    ]);
  }

  async of(nodeId: number): Promise<T | undefined> {
    const row = await this.#database.db
      .selectFrom(this.#table)
      .select("value")
      .where("node_id", "=", nodeId)
      .executeTakeFirst();
    return row === undefined ? undefined : (this.#database.parse(row.value) as T);
  }

  async all(): Promise<Map<number, T>> {
    const found = new Map<number, T>();
    for (let last = 0; ;) {
      const rows = await this.#database.db
        .selectFrom(this.#table)
        .selectAll()
        .where("node_id", ">", last)
        .orderBy("node_id")
        .limit(rowsAtOnce)
        .execute();
      for (const row of rows) found.set(row.node_id, this.#database.parse(row.value) as T);
      if (rows.length < rowsAtOnce) return found;
      last = rows.at(-1)?.node_id ?? last;
    }
  }
}
