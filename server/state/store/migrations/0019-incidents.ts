import type { Kysely } from "kysely";

/** Adds the latest incidents of each node. They are not deleted with a boot, because a node in a crash loop soon has many boots. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("incidents")
    .addColumn("id", "integer", (column) => column.primaryKey())
    .addColumn("node_id", "integer", (column) => column.notNull().references("nodes.id").onDelete("cascade"))
    .addColumn("at_ms", "bigint", (column) => column.notNull())
    .addColumn("kind", "text", (column) => column.notNull())
    .addColumn("message", "text", (column) => column.notNull())
    .addColumn("count", "integer", (column) => column.notNull())
    .addColumn("batch", "text")
    .addColumn("next_boot", "integer")
    .execute();
  await db.schema.createIndex("incidents_by_node").on("incidents").column("node_id").execute();
}
