import type { Kysely } from "kysely";

/** Adds each node's power cycles and recent crashes. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("node_recovery")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
