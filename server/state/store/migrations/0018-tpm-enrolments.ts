import type { Kysely } from "kysely";

/** Adds the TPM that each node is bound to. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("tpm_enrolments")
    .addColumn("id", "integer", (column) => column.primaryKey())
    .addColumn("machine_id", "text", (column) => column.notNull().unique())
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
