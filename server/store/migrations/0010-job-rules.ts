import type { Kysely } from "kysely";

/** What administrators say of others' jobs on a node: drained, blocked, a limit. Nodes of which nothing is said have no row. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("job_rules")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}

export async function down(db: Kysely<unknown>): Promise<void> {
  await db.schema.dropTable("job_rules").execute();
}
