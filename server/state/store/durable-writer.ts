import type { DatabaseSync, StatementSync } from "node:sqlite";
import { atOnce, inSlices, pollSockets, type Steps } from "../../base/lib/steps.ts";
import type { AppError } from "../../base/lib/errors.ts";
import { DiskSync } from "./disk-sync.ts";
import type { Write } from "./statements.ts";

/** A write with more rows than this is split into slices, so that it does not block the event loop. */
const rowsAtOnce = 2000;

/** Runs directly after a commit, before any other write and before the flush. */
type OnCommit = (returned: unknown[][]) => void;

type Prepared = { statement: StatementSync; returns: boolean };

/**
 * The only writer of a SQLite database. Each write is one synchronous transaction. The flush to disk is left to DiskSync, so that the head
 * can handle packets during the flush.
 * A write of more than `rowsAtOnce` rows is spread over several event-loop iterations. Meanwhile, other writes wait, but queries can see
 * its uncommitted rows.
 */
export class DurableWriter {
  readonly #raw: DatabaseSync;
  readonly #log: DiskSync;
  readonly #prepared = new Map<string, Prepared>();
  /** Settles when the current long transaction, which spans several event-loop iterations, has ended. */
  #long: Promise<unknown> | undefined;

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
    while (this.#long !== undefined) await this.#long;
    this.#log.check();
    const isLong = writes.reduce((sum, { rows }) => sum + rows.length, 0) > rowsAtOnce;
    const returned = isLong
      ? await this.#inSlices(writes, onCommit)
      : atOnce(this.#transaction(writes, onCommit));
    await this.#log.sync();
    return returned;
  }

  /** Returns the error of a failed sync, after which every write fails. */
  failure(): AppError | undefined {
    return this.#log.failure();
  }

  /** Waits until all pending writes are on disk. Do not call `write` afterwards. */
  async close(): Promise<void> {
    while (this.#long !== undefined) await this.#long;
    await this.#log.close();
  }

  async #inSlices(writes: readonly Write[], onCommit?: OnCommit): Promise<unknown[][]> {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    this.#long = promise;
    const pages = Number(this.#raw.prepare("PRAGMA wal_autocheckpoint").get()?.["wal_autocheckpoint"]);
    try {
      // Disable SQLite's automatic checkpoint, because it would block this thread while it flushes the large write-ahead log.
      // The log is flushed in the background first, and the checkpoint follows.
      this.#raw.exec("PRAGMA wal_autocheckpoint=0");
      const returned = await inSlices(this.#transaction(writes, onCommit));
      await this.#log.sync();
      await pollSockets();
      this.#checkpoint();
      await pollSockets();
      return returned;
    } finally {
      this.#raw.exec(`PRAGMA wal_autocheckpoint=${pages}`);
      this.#long = undefined;
      resolve(undefined);
    }
  }

  #checkpoint(): void {
    try {
      this.#raw.exec("PRAGMA wal_checkpoint(PASSIVE)");
    } catch {
      // A failed checkpoint is harmless: the change is safe in the write-ahead log, and SQLite retries after the next commit.
    }
  }

  *#transaction(writes: readonly Write[], onCommit?: OnCommit): Steps<unknown[][]> {
    this.#run("begin");
    try {
      const returned: unknown[][] = [];
      for (const write of writes) returned.push(yield* this.#each(write));
      this.#run("commit");
      onCommit?.(returned);
      return returned;
    } catch (error) {
      // Roll back only if the transaction is still open, because SQLite has already done so after some errors, such as a full disk.
      if (this.#raw.isTransaction) this.#run("rollback");
      throw error;
    }
  }

  *#each({ sql, rows }: Write): Steps<unknown[]> {
    if (rows.length === 0) return [];
    const { statement, returns } = this.#prepare(sql);
    const returned: unknown[] = [];
    for (const row of rows) {
      if (returns) returned.push(...statement.all(...row));
      else statement.run(...row);
      yield;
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
