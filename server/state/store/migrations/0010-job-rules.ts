import type { Kysely } from "kysely";

/** Adds a table for each node's rules for remote jobs (drained, blocked, job limit). A node without rules has no row. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("job_rules")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
