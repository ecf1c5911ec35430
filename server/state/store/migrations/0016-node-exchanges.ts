import type { Kysely } from "kysely";

/** Adds the record of the nodes that have booted with TLS. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("node_exchanges")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
