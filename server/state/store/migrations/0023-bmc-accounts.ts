import type { Kysely } from "kysely";

/** Adds the account that the head has created on each node's BMC. */
export async function up(db: Kysely<unknown>): Promise<void> {
  await db.schema
    .createTable("bmc_accounts")
    .addColumn("id", "integer", (column) => column.primaryKey())
    .addColumn("machine_id", "text", (column) => column.notNull().unique())
    .addColumn("value", "text", (column) => column.notNull())
    .execute();
}
