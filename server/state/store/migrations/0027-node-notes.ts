import type { Kysely } from "kysely";

/** Adds the administrator's note about a node. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema.alterTable("nodes").addColumn("note", "text").execute();
}
