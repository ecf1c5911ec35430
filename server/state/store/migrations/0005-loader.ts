import type { Kysely } from "kysely";

/** Adds a boot loader setting to nodes and groups. It overrides the cluster's default boot loader. */
export async function up(db: Kysely<unknown>): Promise<void> {
  for (const table of ["nodes", "groups"])
    await db.schema.alterTable(table).addColumn("loader", "text").execute();
}
