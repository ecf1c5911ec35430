import type { Kysely } from "kysely";

/** Adds indexes, so that changing or removing a node does not scan all NICs and group memberships. */
export async function up(db: Kysely<unknown>): Promise<void> {
  const create = db.schema;
  await create.createIndex("node_ports_by_node").on("node_ports").column("node_id").execute();
  await create.createIndex("node_groups_by_group").on("node_groups").column("group_name").execute();
}
