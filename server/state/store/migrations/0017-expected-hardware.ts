import type { Kysely } from "kysely";

/** Adds the hardware that each node had at its last good boot, for the health checks. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("expected_hardware")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
