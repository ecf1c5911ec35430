import type { Kysely } from "kysely";

/** Adds the serial number that identifies a node's machine. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema.alterTable("nodes").addColumn("serial", "text").execute();
  await db.schema.createIndex("nodes_by_serial").on("nodes").column("serial").unique().execute();
}

export async function down(db: Kysely<unknown>): Promise<void> {
  await db.schema.dropIndex("nodes_by_serial").execute();
  await db.schema.alterTable("nodes").dropColumn("serial").execute();
}
