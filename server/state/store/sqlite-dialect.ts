import type { DatabaseSync, SQLInputValue } from "node:sqlite";
import {
  type DatabaseConnection,
  type Dialect,
  SqliteAdapter,
  type SqliteDatabase,
  SqliteDriver,
  SqliteIntrospector,
  SqliteQueryCompiler,
} from "kysely";

/** Returns the error to throw in place of one that SQLite threw. */
type Explain = (error: unknown) => unknown;

/**
 * Runs all migrations in one transaction. SQLite supports this, but Kysely does not enable it for SQLite. If the head is killed or the disk
 * fills up during an upgrade, the database stays at its old version instead of being half migrated.
 */
class Adapter extends SqliteAdapter {
  override get supportsTransactionalDdl(): boolean {
    return true;
  }
}

class Driver extends SqliteDriver {
  readonly #database: DatabaseSync;

  constructor(database: DatabaseSync, explain: Explain) {
    super({ database: asKyselyHasIt(database, explain) });
    this.#database = database;
  }

  /** SQLite rolls back automatically after some errors, such as a full disk. A second rollback would fail and hide the cause. */
  override async rollbackTransaction(connection: DatabaseConnection): Promise<void> {
    if (this.#database.isTransaction) await super.rollbackTransaction(connection);
  }
}

/** Adapts `node:sqlite` to the interface that Kysely expects. It adds the `reader` flag, which marks statements that return rows. */
function asKyselyHasIt(database: DatabaseSync, explain: Explain): SqliteDatabase {
  const explained = <T>(call: () => T): T => {
    try {
      return call();
    } catch (error) {
      throw explain(error);
    }
  };
  return {
    close: () => database.close(),
    prepare: (sql) => {
      const statement = explained(() => database.prepare(sql));
      const values = (parameters: ReadonlyArray<unknown>) => parameters as SQLInputValue[];
      return {
        reader: statement.columns().length > 0,
        all: (parameters) => explained(() => statement.all(...values(parameters))),
        run: (parameters) => explained(() => statement.run(...values(parameters))),
        iterate: (parameters) => statement.iterate(...values(parameters)),
      };
    },
  };
}

/** Kysely's SQLite dialect on Node's built-in driver. */
export function sqliteDialect(database: DatabaseSync, explain: Explain = (error) => error): Dialect {
  return {
    createAdapter: () => new Adapter(),
    createDriver: () => new Driver(database, explain),
    createIntrospector: (db) => new SqliteIntrospector(db),
    createQueryCompiler: () => new SqliteQueryCompiler(),
  };
}
