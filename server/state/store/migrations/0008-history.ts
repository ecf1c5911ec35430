import { type Kysely, sql } from "kysely";

/** Adds the history of inventory changes with their undo data, and the SSH keys of removed nodes. */
export async function up(db: Kysely<unknown>): Promise<void> {
  const { schema } = db;
  await schema
    .createTable("history")
    .addColumn("number", "integer", (column) => column.primaryKey())
    .addColumn("bytes", "integer", (column) => column.notNull())
    .addColumn("at_ms", "bigint", (column) => column.notNull())
    .addColumn("user", "text", (column) => column.notNull())
    .addColumn("command", "text", (column) => column.notNull())
    .addColumn("summary", "text", (column) => column.notNull())
    .addColumn("lines", "text", (column) => column.notNull())
    .addColumn("before", "text", (column) => column.notNull())
    .execute();
  await schema
    .createTable("removed_nodes")
    .addColumn("machine_id", "text", (column) => column.primaryKey())
    .addColumn("ssh_private_key", "text", (column) => column.notNull())
    .addColumn("ssh_public_key", "text", (column) => column.notNull())
    .addColumn("change", "integer", (column) => column.notNull())
    .execute();
  await sql`create index removed_nodes_by_change on removed_nodes (change)`.execute(db);
}
