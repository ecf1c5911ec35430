// The store's side of a standby head. The standby repeats the statements of each write on an identical database, so a
// statement must give the same result there: it must not read the clock or use random().
import { renameSync, rmSync } from "node:fs";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import { fileVersion } from "../../base/os/file-version.ts";
import { flush, flushSync } from "../../base/os/files.ts";
import { run } from "../../base/os/processes.ts";
import { failureOf } from "./database-errors.ts";
import { checkNotInUse } from "./database-file.ts";
import type { DurableWriter } from "./durable-writer.ts";
import { appliedMigrations, unknownMigration } from "./migrations/migrate.ts";
import { databaseFile } from "./state-files.ts";
import type { Write } from "./statements.ts";

/** Receives the writes of the active head's database. */
export type Replication = {
  /** Runs before the first write. `snapshot` copies the database to a file in the state directory and returns its path. */
  opened: (database: { snapshot: (name: string) => Promise<string>; wasMigrated: boolean }) => Promise<void>;
  /** @throws AppError if no write can be replicated any more */
  check: () => void;
  /**
   * Runs in the order of the local commits, and resolves when a majority has the change.
   * It rejects only if this head is deposed, which discards its database and its memory.
   */
  append: (number: number, writes: readonly Write[]) => Promise<void>;
  /** Runs when a write has failed because of this machine's disk. */
  diskFailed: (error: unknown) => void;
};

/** Numbers each replicated write within its own transaction, so that a copy of the database shows which writes it contains. */
const countWrite: Write = {
  sql: "insert into settings (key, value) values ('writes', '1') on conflict (key) do update set value = cast(value + 1 as text) returning value",
  rows: [[]],
};

/**
 * Commits locally, and then waits for the majority. A write that SQLite refuses never reaches etcd. After the local
 * commit only etcd decides the outcome, even if the local flush fails.
 */
export async function writeReplicated(
  writer: DurableWriter,
  replication: Replication,
  writes: readonly Write[],
): Promise<unknown[][]> {
  const outcome = Promise.withResolvers<unknown[][]>();
  const local = writer.write([...writes, countWrite], (returned) => {
    const [{ value }] = returned.at(-1) as [{ value: string }];
    outcome.resolve(replication.append(Number(value), writes).then(() => returned.slice(0, -1)));
  });
  const flushed = local.catch((error: unknown) => {
    if (failureOf(error) !== undefined || writer.failure() !== undefined) replication.diskFailed(error);
    // This has no effect after the commit.
    outcome.reject(error);
  });
  return (await Promise.all([outcome.promise, flushed]))[0];
}

/** The standby's database. It works with any schema, so that it can follow an older or a newer version of Provision. */
export class DatabaseCopy {
  readonly #raw: DatabaseSync;
  readonly #statements = new Map<string, StatementSync>();
  #number: number;
  #flushedNumber: number;
  #isFlushing = false;
  /** The version of the files after this object has last written them. */
  #version: string;

  constructor(file: string) {
    this.#raw = new DatabaseSync(file, { timeout: 3000, enableForeignKeyConstraints: true });
    try {
      // Commits are flushed in the background, so that a slow disk does not delay a takeover.
      this.#raw.exec("PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL");
      this.#raw.exec("BEGIN IMMEDIATE; COMMIT");
      const row = this.#raw.prepare("select value from settings where key = 'writes'").get();
      this.#number = Number(row?.["value"] ?? 0);
      this.#flushedNumber = this.#number;
      this.#version = this.#currentVersion();
    } catch (error) {
      this.#raw.close();
      throw error;
    }
  }

  /** The number of the last write that the database contains. */
  get number(): number {
    return this.#number;
  }

  /** Returns false if another program has deleted, replaced or written the files. SQLite would not notice that before a takeover. */
  isUntouched(): boolean {
    return this.#version === this.#currentVersion();
  }

  /** Copies the file as it is on the disk. Later writes stay in the write-ahead log meanwhile, so the copy does not contain them. */
  async copyTo(target: string): Promise<void> {
    const pages = Number(this.#raw.prepare("PRAGMA wal_autocheckpoint").get()?.["wal_autocheckpoint"]);
    if (!this.isUntouched()) throw new Error("another program has changed the database");
    this.#raw.exec("PRAGMA wal_checkpoint(TRUNCATE); PRAGMA wal_autocheckpoint=0");
    this.#version = this.#currentVersion();
    try {
      // This process would lose SQLite's lock if it opened and closed the file itself.
      await run(["cp", "--", this.#raw.location() ?? "", target]);
      // SQLite would otherwise flush the whole copy in this thread.
      await flush(target);
    } finally {
      if (this.#raw.isOpen) this.#raw.exec(`PRAGMA wal_autocheckpoint=${pages}`);
    }
  }

  #currentVersion(): string {
    return ["", "-wal"].map((suffix) => fileVersion(`${this.#raw.location()}${suffix}`)).join(" ");
  }

  /** Returns a migration of the database that this version of Provision does not know. */
  unknownMigration(): string | undefined {
    return unknownMigration(appliedMigrations(this.#raw));
  }

  /** Applies a write, unless the database already contains it. @throws if an earlier write is missing, or SQLite's error */
  apply(number: number, writes: readonly Write[]): void {
    if (number <= this.#number) return;
    if (number !== this.#number + 1) throw new Error(`write ${this.#number + 1} is missing from the log`);
    this.#raw.exec("begin");
    try {
      for (const { sql, rows } of [...writes, countWrite]) {
        const statement = this.#statements.get(sql) ?? this.#raw.prepare(sql);
        this.#statements.set(sql, statement);
        for (const row of rows) statement.all(...row);
      }
      this.#raw.exec("commit");
    } finally {
      if (this.#raw.isTransaction) this.#raw.exec("rollback");
    }
    this.#number = number;
    this.#version = this.#currentVersion();
  }

  /** Starts to write the applied changes to disk. They matter only if this head must continue without etcd. */
  flushInBackground(): void {
    if (this.#isFlushing || this.#flushedNumber === this.#number) return;
    this.#isFlushing = true;
    this.#flushedNumber = this.#number;
    void flush(`${this.#raw.location()}-wal`)
      .catch(() => undefined)
      .finally(() => (this.#isFlushing = false));
  }

  /** Makes this copy the database of the state directory, and returns it opened there. `beforeReplacing` may move the old one away. */
  install(stateDirectory: string, beforeReplacing?: () => void): DatabaseCopy {
    const draft = this.#raw.location() ?? "";
    const file = databaseFile(stateDirectory);
    // Closing would ignore a full disk, and leave the last writes in the write-ahead log.
    this.#raw.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    this.close();
    flushSync(draft);
    checkNotInUse(stateDirectory);
    beforeReplacing?.();
    rmSync(`${file}-wal`, { force: true });
    renameSync(draft, file);
    flushSync(stateDirectory);
    return new DatabaseCopy(file);
  }

  close(): void {
    if (this.#raw.isOpen) this.#raw.close();
  }
}

/** Deletes a database and the files that SQLite keeps beside it. */
export function removeDatabase(file: string): void {
  for (const suffix of ["", "-wal", "-journal"]) rmSync(file + suffix, { force: true });
}
