import { chmodSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { Kysely } from "kysely";
import { Migrator } from "kysely/migration";
import { systemClock } from "../lib/clock.ts";
import { AppError, messageOf } from "../lib/errors.ts";
import type { Lease } from "../model/node.ts";
import * as init from "./migrations/0001-init.ts";
import * as largeClusters from "./migrations/0002-large-clusters.ts";
import * as hardwareApart from "./migrations/0003-hardware-apart.ts";
import * as identityAndOptions from "./migrations/0004-identity-and-options.ts";
import * as loader from "./migrations/0005-loader.ts";
import * as settings from "./migrations/0006-settings.ts";
import * as storage from "./migrations/0007-storage.ts";
import * as history from "./migrations/0008-history.ts";
import * as trust from "./migrations/0009-trust.ts";
import * as jobRules from "./migrations/0010-job-rules.ts";
import { leasesApart } from "./migrations/0011-leases-apart.ts";
import * as nodeAddresses from "./migrations/0012-node-addresses.ts";
import { backUp, copyTo, newestBackup } from "./backups.ts";
import { DurableWriter } from "./durable-writer.ts";
import { keepFormerLeases } from "./leases/lease-log.ts";
import { sqliteDialect } from "./sqlite-dialect.ts";
import type { Write } from "./statements.ts";
import type { Tables } from "./tables.ts";

export type Database = {
  /** For queries and migrations. All other writes go through `write`. */
  db: Kysely<Tables>;
  /** Runs the writes in one transaction. Resolves when they are on disk, with the rows that each statement returned. */
  write: (writes: readonly Write[]) => Promise<unknown[][]>;
  file: string;
  close: () => Promise<void>;
  /** Writes a backup and deletes the oldest ones, without blocking the event loop. */
  backup: (nowMs: number) => Promise<void>;
  /** Writes a consistent copy to the named file in the state directory and returns its path. */
  snapshot: (name: string) => Promise<string>;
};

/** The database's file below the state directory. */
export function databaseFile(stateDirectory: string): string {
  return join(stateDirectory, "provision.db");
}

/**
 * Opens and migrates the database. SQLite's exclusive locking mode keeps other processes out until it is closed, and the
 * kernel releases the lock if the process dies.
 * @throws AppError("unavailable") if another process has it open, AppError("environment") if it is corrupt
 */
export async function openDatabase(stateDirectory: string): Promise<Database> {
  const file = databaseFile(stateDirectory);
  const backups = join(stateDirectory, "backups");
  // What users start lies below it too; what they must not read is shut itself.
  mkdirSync(stateDirectory, { recursive: true, mode: 0o711 });
  mkdirSync(backups, { recursive: true, mode: 0o700 });
  const raw = openExclusive(file, backups);
  chmodSync(file, 0o600);
  const db = new Kysely<Tables>({ dialect: sqliteDialect(raw) });
  try {
    await migrate(db, stateDirectory, () => backUp(raw, backups, systemClock.nowMs()));
  } catch (error) {
    raw.close();
    throw error;
  }
  const writer = new DurableWriter(raw, `${file}-wal`);
  let copying: Promise<void> = Promise.resolve();
  return {
    db,
    write: (writes) => writer.write(writes),
    file,
    close: async () => {
      await Promise.allSettled([writer.close(), copying]);
      await db.destroy();
    },
    backup: (nowMs) => {
      copying = copying.catch(() => undefined).then(() => backUp(raw, backups, nowMs));
      return copying;
    },
    snapshot: async (name) => {
      const target = join(stateDirectory, name);
      const copied = copying.catch(() => undefined).then(() => copyTo(raw, target));
      copying = copied;
      await copied;
      return target;
    },
  };
}

function openExclusive(file: string, backups: string): DatabaseSync {
  let raw: DatabaseSync | undefined;
  try {
    raw = new DatabaseSync(file, { timeout: 3000, enableForeignKeyConstraints: true });
    // NORMAL keeps the file sound; that a commit is on the disk is DurableWriter's business.
    raw.exec("PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL;");
    raw.exec("BEGIN IMMEDIATE; COMMIT;");
    for (const table of tablesOf(raw)) {
      const verdict = Object.values(raw.prepare(`PRAGMA quick_check(${table})`).get() ?? {})[0];
      if (verdict !== "ok") throw new Error(String(verdict));
    }
    return raw;
  } catch (error) {
    raw?.close();
    throw openError(error, file, backups);
  }
}

/** All but what is only shown: the record of 100,000 nodes' boots takes longer to read than the head may take to start. */
function tablesOf(raw: DatabaseSync): string[] {
  const shown = new Set(["boots", "boot_events", "node_hardware", "history"]);
  const rows = raw.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'").all();
  return rows.map((row) => String(row["name"])).filter((name) => !shown.has(name));
}

function openError(error: unknown, file: string, backups: string): AppError {
  const message = messageOf(error);
  if (/database is locked|database is busy/.test(message)) {
    const holder = lockHolder(file);
    return new AppError(
      "unavailable",
      `the database ${file} is in use${holder === undefined ? "" : ` by ${holder}`}`,
      {
        hint: "if a head is running, use the same configuration file as that head; otherwise wait for the other command to finish",
        cause: error,
      },
    );
  }
  if (
    /not a database|malformed|corrupt|quick_check|\*\*\* in database/i.test(message) ||
    /row \d|btree|page/i.test(message)
  ) {
    const newest = newestBackup(backups);
    return new AppError("environment", `the database ${file} is damaged: ${message}`, {
      hint:
        newest === undefined
          ? `there is no backup in ${backups}; move the damaged file elsewhere and run \`provision init\` to create an empty database`
          : `restore the newest backup: mv ${file} ${file}.damaged && rm -f ${file}-wal && cp ${newest} ${file}`,
      cause: error,
    });
  }
  return new AppError("environment", `cannot open the database ${file}: ${message}`, { cause: error });
}

/** Who holds a lock on the file, by /proc/locks (proc(5)): `node (process 123)`. */
function lockHolder(file: string): string | undefined {
  const inode = statSync(file).ino;
  for (const line of readFileSync("/proc/locks", "utf8").split("\n")) {
    const fields = line.trim().split(/\s+/);
    const pid = fields[4];
    if (pid !== undefined && fields[5]?.endsWith(`:${inode}`) === true && Number(pid) !== process.pid) {
      return `process ${pid}`;
    }
  }
  return undefined;
}

/** `backup`: called before the tables of another version are changed, since nothing but that copy leads back. */
async function migrate(
  db: Kysely<Tables>,
  stateDirectory: string,
  backup: () => Promise<void>,
): Promise<void> {
  const migrations = {
    "0001-init": init,
    "0002-large-clusters": largeClusters,
    "0003-hardware-apart": hardwareApart,
    "0004-identity-and-options": identityAndOptions,
    "0005-loader": loader,
    "0006-settings": settings,
    "0007-storage": storage,
    "0008-history": history,
    "0009-trust": trust,
    "0010-job-rules": jobRules,
    "0011-leases-apart": leasesApart((leases) => keepFormerLeases(stateDirectory, leases as Lease[])),
    "0012-node-addresses": nodeAddresses,
  };
  const migrator = new Migrator({ db, provider: { getMigrations: async () => migrations } });
  const fail = (error: unknown): AppError =>
    new AppError("environment", `cannot migrate the database to this version: ${messageOf(error)}`, {
      cause: error,
    });
  const done = await migrator.getMigrations();
  const isOlder = done.some(({ executedAt }) => executedAt !== undefined);
  if (isOlder && done.some(({ executedAt }) => executedAt === undefined)) {
    await backup().catch((error: unknown) => {
      throw fail(error);
    });
  }
  const { error } = await migrator.migrateToLatest();
  if (error !== undefined) throw fail(error);
}
