import { type Kysely, sql } from "kysely";

/** Moves hardware reports to their own table. They are large and only displayed, while node states are written often. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("node_hardware")
    .addColumn("node_id", "integer", (column) =>
      column.primaryKey().references("nodes.id").onDelete("cascade"),
    )
    .addColumn("hardware", "text", (column) => column.notNull())
    .execute();
  await sql`insert into node_hardware select node_id, hardware from node_states where hardware is not null`.execute(
    db,
  );
  await db.schema.alterTable("node_states").dropColumn("hardware").execute();
}
