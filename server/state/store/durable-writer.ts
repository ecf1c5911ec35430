import type { DatabaseSync, StatementSync } from "node:sqlite";
import type { AppError } from "../../base/lib/errors.ts";
import { DiskSync } from "./disk-sync.ts";
import type { Write } from "./statements.ts";

/** Runs directly after a commit, before any other write and before the flush. */
type OnCommit = (returned: unknown[][]) => void;

type Prepared = { statement: StatementSync; returns: boolean };

/**
 * The only writer of a SQLite database. Each write is one synchronous transaction. The flush to disk is left to DiskSync, so that the head
 * can handle packets during the flush.
 */
export class DurableWriter {
  readonly #raw: DatabaseSync;
  readonly #log: DiskSync;
  readonly #prepared = new Map<string, Prepared>();

  /** `logFile` is SQLite's `-wal` file. SQLite does not replace it while the database is open. */
  constructor(raw: DatabaseSync, logFile: string) {
    this.#raw = raw;
    this.#log = new DiskSync(logFile);
  }

  /**
   * Runs the writes atomically. Resolves when they are on disk, with the rows that each statement returned.
   * @throws SQLite's error if nothing was written; AppError("unavailable") once a flush has failed
   */
  async write(writes: readonly Write[], onCommit?: OnCommit): Promise<unknown[][]> {
    this.#log.check();
    const returned = this.#transaction(writes, onCommit);
    await this.#log.sync();
    return returned;
  }

  /** Returns the error of a failed sync, after which every write fails. */
  failure(): AppError | undefined {
    return this.#log.failure();
  }

  /** Waits until all pending writes are on disk. Do not call `write` afterwards. */
  async close(): Promise<void> {
    await this.#log.close();
  }

  #transaction(writes: readonly Write[], onCommit?: OnCommit): unknown[][] {
    this.#run("begin");
    try {
      const returned: unknown[][] = [];
      for (const write of writes) returned.push(this.#each(write));
      this.#run("commit");
      onCommit?.(returned);
      return returned;
    } catch (error) {
      // Roll back only if the transaction is still open, because SQLite has already done so after some errors, such as a full disk.
      if (this.#raw.isTransaction) this.#run("rollback");
      throw error;
    }
  }

  #each({ sql, rows }: Write): unknown[] {
    if (rows.length === 0) return [];
    const { statement, returns } = this.#prepare(sql);
    const returned: unknown[] = [];
    for (const row of rows) {
      if (returns) returned.push(...statement.all(...row));
      else statement.run(...row);
    }
    return returned;
  }

  #run(sql: string): void {
    this.#prepare(sql).statement.run();
  }

  #prepare(sql: string): Prepared {
    let prepared = this.#prepared.get(sql);
    if (prepared === undefined) {
      const statement = this.#raw.prepare(sql);
      prepared = { statement, returns: statement.columns().length > 0 };
      this.#prepared.set(sql, prepared);
    }
    return prepared;
  }
}
