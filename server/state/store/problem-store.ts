import { inBatches } from "../../base/lib/slices.ts";
import type { OpenProblem } from "../problems/open-problem.ts";
import type { Database } from "./database.ts";
import { upsertInto } from "./statements.ts";

/** A problem as the notifications know it. A stored record may lack the kind, the subject and the remedy. */
export type ProblemRecord = Pick<OpenProblem, "key" | "text"> &
  Partial<OpenProblem> & {
    startedAtMs: number;
    endedAtMs?: number | undefined;
    /** The last message reported the problem with this severity, or as ended. */
    sent?: number | "ended" | undefined;
  };

const prefix = "problem/";
const saveSetting = upsertInto("settings", "key", ["value"]);

/** Stores the open and unsent problems, so that a restart or a takeover neither repeats nor loses a notification. */
export class ProblemStore {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  async all(): Promise<ProblemRecord[]> {
    const query = this.#database.db.selectFrom("settings").select("value").where("key", "like", `${prefix}%`);
    return (await query.execute()).map(({ value }) => this.#database.parse(value) as ProblemRecord);
  }

  /** Undefined deletes a record. */
  async save(records: readonly (readonly [key: string, record: ProblemRecord | undefined])[]): Promise<void> {
    for (const batch of inBatches([...records], 500)) {
      await this.#database.write([
        {
          sql: "delete from settings where key = ?",
          rows: batch.flatMap(([key, record]) => (record ? [] : [[prefix + key]])),
        },
        {
          sql: saveSetting,
          rows: batch.flatMap(([key, record]) => (record ? [[prefix + key, JSON.stringify(record)]] : [])),
        },
      ]);
    }
  }
}
