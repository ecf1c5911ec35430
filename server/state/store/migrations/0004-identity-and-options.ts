import type { Kysely } from "kysely";

/** Adds node identifiers other than the MAC (UUID, client IDs, relay port), and DHCP options for nodes and groups. */
export async function up(db: Kysely<unknown>): Promise<void> {
  const { schema } = db;
  for (const table of ["nodes", "groups"]) {
    await schema
      .alterTable(table)
      .addColumn("dhcp_options", "text", (column) => column.notNull().defaultTo("[]"))
      .execute();
  }
  await schema
    .alterTable("nodes")
    .addColumn("client_ids", "text", (column) => column.notNull().defaultTo("[]"))
    .execute();
  for (const table of ["nodes", "discovered"]) {
    for (const name of ["uuid", "relay_port"]) {
      await schema.alterTable(table).addColumn(name, "text").execute();
    }
  }
  await schema.createIndex("nodes_by_uuid").on("nodes").column("uuid").unique().execute();
  await schema.createIndex("nodes_by_relay_port").on("nodes").column("relay_port").unique().execute();
}
