import type { Kysely } from "kysely";

/** Adds the nodes' storage reports and pending disk wipes. */
export async function up(db: Kysely<unknown>): Promise<void> {
  for (const table of ["node_storage", "wipe_orders"]) {
    await db.schema
      .createTable(table)
      .addColumn("node_id", "integer", (column) =>
        column.primaryKey().references("nodes.id").onDelete("cascade"),
      )
      .addColumn("value", "text", (column) => column.notNull())
      .execute();
  }
}
