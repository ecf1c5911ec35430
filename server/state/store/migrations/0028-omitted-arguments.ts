import type { Kysely } from "kysely";

const tables = ["nodes", "groups"];

/** Adds the inherited kernel arguments that a node or a group omits. Any mark in the existing list could be a stored argument. */
export async function up(db: Kysely<unknown>): Promise<void> {
  for (const table of tables)
    await db.schema.alterTable(table).addColumn("omitted_arguments", "text").execute();
}
