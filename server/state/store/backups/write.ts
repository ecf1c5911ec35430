import { randomBytes } from "node:crypto";
import { mkdirSync, renameSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { removeTree } from "../../../../common/remove-tree.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import { flush, memoryDirectory } from "../../../base/os/files.ts";
import { failureOf, writeFailure } from "../database-errors.ts";
import type { DatabaseHealth } from "../database-health.ts";
import type { Omission } from "../head-files.ts";
import { keyDamage } from "../key-check.ts";
import { backupDirectory, databaseFile } from "../state-files.ts";
import { addDump } from "./accounting-dump.ts";
import { addChecksum } from "./checksum.ts";
import { addHeadFiles, type BackupOrigin, type HeadFiles } from "./contents.ts";
import { copyTo } from "./copy.ts";
import { nextBackupName } from "./directory.ts";
import { immutableUri, verify } from "./integrity.ts";
import { memoryPrefix, removeLeftovers, removeStaleMemoryDirectories, unfinished } from "./leftovers.ts";
import { removeRepeatedAttempt, rotate } from "./retention.ts";

export type BackupOptions = {
  /**
   * Default: `automatic`, which an event such as the head's start causes, and which displaces no `nightly` backup.
   * `temporary`: the caller copies the backup and then deletes it. `migration`: written before an upgrade; it is not
   * verified, so that minor damage cannot block the upgrade, and it replaces only the backup of a repeated attempt.
   */
  kind?: "nightly" | "automatic" | "manual" | "temporary" | "migration";
  files?: HeadFiles;
  /** Gets each part of the history that the backup lacks because it is damaged. */
  onOmission?: (omission: Omission) => void;
};

type Source = {
  raw: DatabaseSync;
  stateDirectory: string;
  health: Pick<DatabaseHealth, "damaged" | "historyDamaged" | "lostVersions">;
};

/** Writes a backup of an open database and returns its path. A copy that fails verification is discarded. @throws AppError */
export async function writeBackup(
  source: Source,
  nowMs: number,
  options: BackupOptions = {},
): Promise<string> {
  const { stateDirectory, health } = source;
  const directory = backupDirectory(stateDirectory);
  await removeStaleMemoryDirectories();
  try {
    mkdirSync(stateDirectory, { recursive: true, mode: 0o711 });
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    await removeLeftovers(directory);
    return await writeInto(directory, source, nowMs, options);
  } catch (error) {
    if (error instanceof AppError) throw error;
    if (failureOf(error) === "damaged") throw health.damaged(messageOf(error), error);
    // A backup to another disk is needed most when the state disk is full or failing.
    if (options.kind === "temporary") return await writeToMemory(source, nowMs, options);
    throw writeFailure(`a backup to ${directory}`, stateDirectory, error);
  }
}

async function writeToMemory(source: Source, nowMs: number, options: BackupOptions): Promise<string> {
  let directory: string | undefined;
  try {
    directory = await mkdtemp(join(memoryDirectory, memoryPrefix));
    return await writeInto(directory, source, nowMs, options);
  } catch (error) {
    if (directory !== undefined) await removeTree(directory);
    if (error instanceof AppError) throw error;
    const places = `${source.stateDirectory} or ${memoryDirectory}`;
    throw writeFailure(`a temporary backup to ${places}`, places, error);
  }
}

async function writeInto(
  directory: string,
  source: Source,
  nowMs: number,
  { kind = "automatic", files = { files: [], omitted: [] }, onOmission }: BackupOptions,
): Promise<string> {
  const { raw, stateDirectory } = source;
  const draft = join(directory, `${randomBytes(8).toString("hex")}${unfinished}`);
  try {
    await copyTo(raw, draft);
    const omitted = kind === "migration" ? [] : await verifyDraft(draft, source);
    await finish(draft, { ...files, omitted: [...files.omitted, ...omitted] }, nowMs, stateDirectory, {
      isBeforeUpgrade: kind === "migration",
      isUnscheduled: kind === "automatic",
    });
    const name =
      kind === "temporary"
        ? `${randomBytes(8).toString("hex")}.tmp`
        : nextBackupName(directory, nowMs, kind === "manual");
    renameSync(draft, join(directory, name));
    await flush(directory);
    if (kind === "migration") await removeRepeatedAttempt(directory);
    else if (kind !== "temporary") await rotate(directory, name, kind === "manual");
    for (const omission of omitted) onOmission?.(omission);
    return join(directory, name);
  } finally {
    await rm(draft, { force: true }).catch(() => undefined);
  }
}

/** Returns the damaged parts of the history, which stop no backup. @throws AppError for any other damage */
async function verifyDraft(file: string, { health, stateDirectory }: Source): Promise<Omission[]> {
  const { error, lost, removed } = await verify(file, { isCopy: true });
  if (error !== undefined) throw health.damaged(error);
  using copy = new DatabaseSync(immutableUri(file), { readOnly: true });
  const damage = keyDamage(copy);
  if (damage !== undefined) throw health.damaged(damage);
  health.lostVersions = lost;
  if (removed !== undefined) health.historyDamaged(removed);
  const parts = [
    ...lost.map(({ subject, change }) => `${subject} before change ${change}, which is damaged`),
    ...(removed === undefined ? [] : [`the history, which is damaged (${removed})`]),
  ];
  return parts.map((reason) => ({ path: databaseFile(stateDirectory), reason }));
}

async function finish(
  draft: string,
  files: HeadFiles,
  nowMs: number,
  stateDirectory: string,
  origin: Omit<BackupOrigin, "release">,
): Promise<void> {
  {
    using copy = new DatabaseSync(draft);
    // SQLite need not flush here, because `addChecksum` flushes the file afterwards without blocking the event loop.
    copy.exec("PRAGMA synchronous=OFF; PRAGMA journal_mode=MEMORY; BEGIN");
    addHeadFiles(copy, files, nowMs, origin);
    if (!origin.isBeforeUpgrade) await addDump(copy, stateDirectory);
    copy.exec("COMMIT");
  }
  await addChecksum(draft);
}
