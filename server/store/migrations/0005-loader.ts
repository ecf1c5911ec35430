import type { Kysely } from "kysely";

/** Adds a loader for nodes and groups, which overrides the site default. */
export async function up(db: Kysely<unknown>): Promise<void> {
  for (const table of ["nodes", "groups"])
    await db.schema.alterTable(table).addColumn("loader", "text").execute();
}

export async function down(db: Kysely<unknown>): Promise<void> {
  for (const table of ["nodes", "groups"]) await db.schema.alterTable(table).dropColumn("loader").execute();
}
