import type { Kysely } from "kysely";

/** Adds the templates, Slurm's files and the image definitions that `apply` stores. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("site_files")
    .addColumn("path", "text", (column) => column.primaryKey())
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
