import type { Kysely } from "kysely";

/** Adds a table for the public key in each cluster member's latest certificate. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("member_keys")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
