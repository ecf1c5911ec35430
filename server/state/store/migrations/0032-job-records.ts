import type { Kysely } from "kysely";

/** Adds the records of jobs. A record outlives its nodes, and keeps their names. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("job_records")
    .addColumn("sequence", "integer", (column) => column.primaryKey())
    .addColumn("key", "text", (column) => column.notNull().unique())
    .addColumn("id", "text", (column) => column.notNull())
    .addColumn("uid", "integer", (column) => column.notNull())
    .addColumn("user", "text", (column) => column.notNull())
    .addColumn("kind", "text", (column) => column.notNull())
    .addColumn("rank", "bigint", (column) => column.notNull())
    .addColumn("holder", "text", (column) => column.notNull())
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
  await db.schema.createIndex("job_records_by_id").on("job_records").column("id").execute();
  await db.schema.createIndex("job_records_by_group").on("job_records").columns(["kind", "uid"]).execute();
  await db.schema
    .createTable("job_record_nodes")
    .addColumn("sequence", "integer", (column) =>
      column.notNull().references("job_records.sequence").onDelete("cascade").onUpdate("cascade"),
    )
    .addColumn("node_id", "integer", (column) => column.notNull().references("nodes.id").onDelete("cascade"))
    .addPrimaryKeyConstraint("job_record_nodes_key", ["sequence", "node_id"])
    .execute();
  await db.schema
    .createIndex("job_record_nodes_by_node")
    .on("job_record_nodes")
    .columns(["node_id", "sequence"])
    .execute();
}
