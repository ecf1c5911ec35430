import type { IncidentChange, StoredIncident } from "../model/incident.ts";
import type { Database } from "./database.ts";

/** The number of incidents that are retained for a node, of one kind and in all. The first limit keeps a flood from displacing a panic. */
const retained = { ofKind: 5, all: 64 };

const add = `insert into incidents (at_ms, kind, message, count, batch, next_boot, node_id)
  select ?, ?, ?, ?, ?, ?, id from nodes where id = ?`;
const pruneKind = `delete from incidents where id in
  (select id from incidents where node_id = ? and kind = ? order by id desc limit -1 offset ${retained.ofKind})`;
const pruneAll = `delete from incidents where id in
  (select id from incidents where node_id = ? order by id desc limit -1 offset ${retained.all})`;

/** Stores the latest incidents of each node. */
export class IncidentStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Returns a node's incidents in the order in which they were stored. */
  async of(nodeId: number): Promise<(StoredIncident & { id: number })[]> {
    const rows = await this.#database.db
      .selectFrom("incidents")
      .selectAll()
      .where("node_id", "=", nodeId)
      .orderBy("id")
      .execute();
    return rows.map(({ id, kind, message, count, at_ms: atMs, batch, next_boot: nextBoot }) => ({
      id,
      kind,
      message,
      count,
      atMs,
      batch: batch ?? undefined,
      nextBoot: nextBoot ?? undefined,
    }));
  }

  /** Applies a change in one transaction, and resolves when it is on disk. */
  async change(nodeId: number, { add: added, remove = [] }: IncidentChange): Promise<void> {
    await this.#database.write([
      { sql: "delete from incidents where id = ?", rows: remove.map((id) => [id]) },
      {
        sql: add,
        rows: added.map(({ atMs, kind, message, count, batch, nextBoot }) => [
          atMs,
          kind,
          message,
          count,
          batch ?? null,
          nextBoot ?? null,
          nodeId,
        ]),
      },
      { sql: pruneKind, rows: added.map(({ kind }) => [nodeId, kind]) },
      { sql: pruneAll, rows: [[nodeId]] },
    ]);
  }
}
