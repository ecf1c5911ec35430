import type { Kysely } from "kysely";

/** Adds node and group settings (network, disks, files, services), and inheritance between groups. */
export async function up(db: Kysely<unknown>): Promise<void> {
  for (const table of ["nodes", "groups"]) {
    await db.schema
      .alterTable(table)
      .addColumn("settings", "text", (column) => column.notNull().defaultTo("{}"))
      .execute();
  }
  await db.schema
    .alterTable("groups")
    .addColumn("parents", "text", (column) => column.notNull().defaultTo("[]"))
    .execute();
}
