import type { Kysely } from "kysely";

/** Adds the orders for one-time boots. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("one_time_boots")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
