import type { Kysely } from "kysely";

/** Adds the hardware for which each node gets its small initrd. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("node_initrds")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
