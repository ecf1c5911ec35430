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
 * All migrations in one transaction: Kysely does so for PostgreSQL alone, though SQLite can. A head that is killed, or has no
 * room on its disk, as it is brought up to date has its former database then, not one between two versions.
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

  /** SQLite has rolled back by itself after some faults, a full disk among them; to ask for it again fails, and would hide why. */
  override async rollbackTransaction(connection: DatabaseConnection): Promise<void> {
    if (this.#database.isTransaction) await super.rollbackTransaction(connection);
  }
}

/** Node's built-in driver lacks only the `reader` mark. */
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
