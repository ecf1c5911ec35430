import type { Kysely } from "kysely";

/** Adds the NIC that each interface of a node has had. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("node_nics")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
