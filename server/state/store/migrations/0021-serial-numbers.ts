import type { Kysely } from "kysely";

/** Adds the serial number that identifies a node's machine. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema.alterTable("nodes").addColumn("serial", "text").execute();
  await db.schema.createIndex("nodes_by_serial").on("nodes").column("serial").unique().execute();
}
