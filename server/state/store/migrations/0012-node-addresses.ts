import type { Kysely } from "kysely";

/** Adds the addresses that the head has seen each node use. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("node_addresses")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
