import type { Database } from "./database.ts";
import { pagesOf } from "./pages.ts";
import { onConflict } from "./statements.ts";

/** Tables that have at most one JSON value for each node. */
type Table =
  | "node_storage"
  | "expected_hardware"
  | "node_recovery"
  | "node_initrds"
  | "node_nics"
  | "wipe_orders"
  | "one_time_boots"
  | "member_keys"
  | "job_rules"
  | "node_addresses"
  | "node_exchanges";

export type NodeValues<T> = Pick<NodeValuesStore<T>, "all" | "saveAll">;

/** Stores at most one JSON value per node. Writes are on disk when their promise resolves. */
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

  /** Saves the values atomically. Undefined deletes a node's value. Nodes that no longer exist are skipped. */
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
    const query = this.#database.db.selectFrom(this.#table).selectAll().orderBy("node_id");
    for await (const rows of pagesOf("node_id", (last) => query.where("node_id", ">", last)))
      for (const row of rows) found.set(row.node_id, this.#database.parse(row.value) as T);
    return found;
  }
}
