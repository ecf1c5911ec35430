import { sql } from "kysely";
import { groupLimit, type JobKind, type RecordedJob } from "../../../common/job-records.ts";
import type { Database } from "./database.ts";

/** `holder` is the machine on whose life the job depends. `rank` is that of the last report, also after the head has given the job up. */
export type StoredJob = { key: string; kind: JobKind; rank: number; holder: string; job: RecordedJob };

/** Selects the records that match every field. */
export type JobFilter = {
  keys?: readonly string[];
  ids?: readonly string[] | undefined;
  nodeIds?: readonly number[] | undefined;
  uid?: number | undefined;
  user?: string | undefined;
  kind?: JobKind;
  ended?: boolean | undefined;
  before?: number | undefined;
  limit?: number;
};

// A changed record gets the next number, so the oldest records of a group are those that have ended first.
const add = `insert into job_records (key, id, uid, user, kind, rank, holder, value) values (?, ?, ?, ?, ?, ?, ?, ?)
  on conflict (key) do update set sequence = (select max(sequence) + 1 from job_records),
    kind = excluded.kind, rank = excluded.rank, holder = excluded.holder, value = excluded.value`;
const link = `insert or ignore into job_record_nodes (sequence, node_id)
  select sequence, nodes.id from job_records, nodes where key = ? and nodes.id = ?`;
const prune = `delete from job_records where sequence in
  (select sequence from job_records where kind = ? and uid = ? order by sequence limit ?)`;

/** Stores the records of jobs. */
export class JobRecordStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  /** Returns records, the last changed first. */
  async find(filter: JobFilter): Promise<(StoredJob & { sequence: number })[]> {
    const { keys, ids, nodeIds, uid, user, kind, ended, before, limit = -1 } = filter;
    const oneOf = <Value>(values: readonly Value[]) =>
      sql<Value>`(select value from json_each(${JSON.stringify(values)}))`;
    const { db, parse } = this.#database;
    let query = db.selectFrom("job_records").select(["sequence", "key", "kind", "rank", "holder", "value"]);
    if (keys !== undefined) query = query.where("key", "in", oneOf(keys));
    if (ids !== undefined) query = query.where("id", "in", oneOf(ids));
    if (uid !== undefined) query = query.where("uid", "=", uid);
    if (user !== undefined) query = query.where("user", "=", user);
    if (kind !== undefined) query = query.where("kind", "=", kind);
    if (ended !== undefined) query = query.where("kind", ended ? "!=" : "=", "open");
    if (before !== undefined) query = query.where("sequence", "<", before);
    if (nodeIds !== undefined)
      query = query.where(
        "sequence",
        "in",
        db.selectFrom("job_record_nodes").select("sequence").where("node_id", "in", oneOf(nodeIds)),
      );
    const rows = await query.orderBy("sequence", "desc").limit(limit).execute();
    return rows.map(({ value, ...row }) => Object.assign(row, { job: parse(value) as RecordedJob }));
  }

  /** Adds or replaces records, and resolves when they are on disk. A record stays linked to the nodes that it had before. */
  async save(records: readonly (StoredJob & { nodeIds: readonly number[] })[]): Promise<void> {
    if (records.length === 0) return;
    await this.#database.write([
      {
        sql: add,
        rows: records.map(({ key, kind, rank, holder, job }) => [
          key,
          job.id,
          job.uid,
          job.user,
          kind,
          rank,
          holder,
          JSON.stringify(job),
        ]),
      },
      { sql: link, rows: records.flatMap(({ key, nodeIds }) => nodeIds.map((id) => [key, id])) },
    ]);
  }

  /** Keeps at most `total` ended records. It drops the oldest of the largest groups, where a group is one user's jobs of one kind. */
  async prune(total: number): Promise<void> {
    const groups = await this.#database.db
      .selectFrom("job_records")
      .select(({ fn }) => ["kind", "uid", fn.countAll<number>().as("size")])
      .where("kind", "!=", "open")
      .groupBy(["kind", "uid"])
      .execute();
    const limit = groupLimit(
      groups.map(({ size }) => size),
      total,
    );
    const rows = groups
      .filter(({ size }) => size > limit)
      .map(({ kind, uid, size }) => [kind, uid, size - limit]);
    if (rows.length > 0) await this.#database.write([{ sql: prune, rows }]);
  }
}
