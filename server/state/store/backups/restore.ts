import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync } from "node:fs";
import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { claimNewState, foreignFilesForNewState, stateRoot } from "../head-areas.ts";
import { isClaimed, refuseForeignFiles } from "../../../base/os/ownership.ts";
import { restoreStaging } from "../head-files.ts";
import { removeTreeSync } from "../../../../common/remove-tree.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { newerFormatError } from "../../../base/lib/newer-format.ts";
import { flush } from "../../../base/os/files.ts";
import { failureOf, writeFailure } from "../database-errors.ts";
import { checkNotInUse } from "../database-file.ts";
import { backupDirectory, databaseFile } from "../state-files.ts";
import { type CancelledRequests, cancelRequests, type HeadFiles, readHeadFiles } from "./contents.ts";
import { namesIn } from "./directory.ts";
import { type Backup, inspectBackup } from "./inspect.ts";
import { moveDatabaseAside } from "./replaced.ts";
import { setReleaseMark } from "./release-mark.ts";

/** The prefix of the directory in which a restore prepares the new database. */
const stagingPrefix = ".restore-";

const maxFreePages = 4096;

export type RestoreOptions = {
  /** Changes the verified and migrated copy of the backup, before it replaces the database. */
  amend: (copy: DatabaseSync, backup: Backup) => Promise<void>;
  /** Loads the database of a state directory as the head would, and closes it. */
  load: (stateDirectory: string) => Promise<void>;
  /** If set, the restore is a dry run: the backup is verified in this directory, and the database is not replaced. */
  dryRunIn?: string;
  nowMs: number;
  signal: AbortSignal;
};

export type Restored = {
  backup: Backup;
  cancelled: CancelledRequests;
  files: HeadFiles;
  /** The new path of the database that was replaced. */
  replaced?: string;
};

/**
 * Replaces the database with a backup, after verifying, migrating and loading a copy of the backup. The previous database is moved to a new
 * directory, even if it is damaged. The lease file is not changed.
 * @throws AppError, in which case the database is unchanged
 */
export async function restoreBackup(
  file: string,
  stateDirectory: string,
  options: RestoreOptions,
): Promise<Restored> {
  const { dryRunIn } = options;
  let staging: string | undefined;
  try {
    // A head of a release without records may have lost its database and its backups, but not its other files.
    const isNew = !isClaimed(stateRoot(stateDirectory));
    if (isNew) refuseForeignFiles(foreignFilesForNewState(stateDirectory));
    if (dryRunIn === undefined) {
      checkNotInUse(stateDirectory);
      mkdirSync(stateDirectory, { recursive: true, mode: 0o711 });
      if (isNew) claimNewState(stateDirectory);
      removeAbandoned(stateDirectory);
    }
    staging = mkdtempSync(join(dryRunIn ?? stateDirectory, `${stagingPrefix}${process.pid}-`));
    const staged = await stage(file, staging, options);
    await amend(databaseFile(staging), staged.backup, options);
    options.signal.throwIfAborted();
    if (dryRunIn !== undefined) return staged;
    const replaced = await install(databaseFile(staging), stateDirectory, options.nowMs);
    return replaced === undefined ? staged : { ...staged, replaced };
  } catch (error) {
    if (failureOf(error) === undefined) throw error;
    const directory = dryRunIn ?? stateDirectory;
    throw writeFailure(`the restored database to ${directory}`, directory, error);
  } finally {
    if (staging !== undefined) removeTreeSync(staging);
  }
}

/** Returns the error for a backup that cannot be restored. */
export function unusableBackup({ file, state, problem = "" }: Backup): AppError {
  if (state === "newer") return newerFormatError(`the backup ${file}`, problem);
  return new AppError("environment", `the backup ${file} is damaged: ${problem}; nothing was changed`, {
    hint: "choose another backup: provision list-backups",
  });
}

async function stage(file: string, staging: string, { load, signal }: RestoreOptions): Promise<Restored> {
  const copy = databaseFile(staging);
  await copyFile(file, copy);
  chmodSync(copy, 0o600);
  const original = await inspectBackup(file);
  let backup = original;
  try {
    // Also apply the write-ahead log, because it holds the last changes if the file is a former live database rather than a backup.
    if (existsSync(`${file}-wal`)) {
      await copyFile(`${file}-wal`, `${copy}-wal`);
      edit(copy, (raw) => raw.exec("PRAGMA wal_checkpoint(TRUNCATE)"));
      backup = { ...(await inspectBackup(copy)), file, createdAtMs: original.createdAtMs };
    }
    if (backup.state !== "ok") throw unusableBackup(backup);
    signal.throwIfAborted();
    const files = readHeadFiles(copy);
    const cancelled = edit(copy, (raw) => {
      raw.exec("DROP TABLE IF EXISTS backup; PRAGMA application_id=0");
      setReleaseMark(raw);
      // The free pages of a large dump would otherwise be copied into every later backup.
      if (Number(raw.prepare("PRAGMA freelist_count").get()?.["freelist_count"]) > maxFreePages)
        raw.exec("VACUUM");
      return cancelRequests(raw);
    });
    await load(staging);
    return { backup, cancelled, files };
  } catch (error) {
    const cause = error instanceof AppError ? (error.cause ?? error) : error;
    const failure = failureOf(cause);
    if (failure === "full" || failure === "unwritable") throw cause;
    if (backup.state !== "ok") throw unusableBackup(backup);
    signal.throwIfAborted();
    const problem = messageOf(error).replace(`the database ${copy} is damaged: `, "");
    throw unusableBackup({ ...backup, state: "damaged", problem });
  }
}

async function amend(copy: string, backup: Backup, options: RestoreOptions): Promise<void> {
  {
    using raw = new DatabaseSync(copy);
    await options.amend(raw, backup);
  }
  // A remaining write-ahead log means that SQLite could not merge it into the database, which is treated as a full disk.
  if (existsSync(`${copy}-wal`)) throw Object.assign(new Error("no space left"), { code: "ENOSPC" });
}

function edit<T>(file: string, change: (raw: DatabaseSync) => T): T {
  using raw = new DatabaseSync(file);
  return change(raw);
}

/** Moves the old database away and installs the staged one. An interruption can leave no database, but never a mix of both. */
async function install(staged: string, stateDirectory: string, nowMs: number): Promise<string | undefined> {
  const file = databaseFile(stateDirectory);
  await flush(staged);
  mkdirSync(backupDirectory(stateDirectory), { recursive: true, mode: 0o700 });
  checkNotInUse(stateDirectory);
  const replaced = moveDatabaseAside(stateDirectory, nowMs);
  renameSync(staged, file);
  await flush(stateDirectory);
  return replaced;
}

/** Removes the staging directories of restores that were killed. */
function removeAbandoned(stateDirectory: string): void {
  for (const name of namesIn(stateDirectory).filter((each) => restoreStaging.test(each))) {
    const pid = Number.parseInt(name.slice(stagingPrefix.length), 10);
    if (!existsSync(`/proc/${pid}`)) removeTreeSync(join(stateDirectory, name));
  }
}
