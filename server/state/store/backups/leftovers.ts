// Removes the temporary files of backups, which remain when the head or a command is killed.
import { randomBytes } from "node:crypto";
import { existsSync, lstatSync } from "node:fs";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { unfinishedBackup } from "../head-files.ts";
import { removeTree } from "../../../../common/remove-tree.ts";
import { freeBytes, listOrEmpty, memoryDirectory } from "../../../base/os/files.ts";
import { backupDirectory } from "../state-files.ts";
import { namesIn } from "./directory.ts";

export const unfinished = ".unfinished";

/** The prefix of a directory in memory that holds one temporary backup. */
export const memoryPrefix = "provision-backup-";

const dayMs = 86_400_000;

/** A standby needs this much free space for its database and etcd. */
const reservedBytes = 256 * 1024 ** 2;

/** Cleans the head's backup directory. The caller must be its only writer. */
export async function removeLeftovers(directory: string): Promise<void> {
  for (const name of namesIn(directory)) {
    const file = join(directory, name);
    if (unfinishedBackup.test(name) && (name.includes(unfinished) || isStale(file)))
      await rm(file, { force: true });
  }
}

export async function removeStaleMemoryDirectories(): Promise<void> {
  for (const name of listOrEmpty(memoryDirectory).filter((each) => each.startsWith(memoryPrefix))) {
    const path = join(memoryDirectory, name);
    const status = lstatSync(path, { throwIfNoEntry: false });
    const isOwn =
      status?.isDirectory() === true &&
      status.uid === process.geteuid?.() &&
      listOrEmpty(path).every((each) => unfinishedBackup.test(each));
    if (isOwn && isStale(path)) await removeTree(path);
  }
}

/** Returns a new path for a temporary backup of this size. It is in memory if the state disk is short of space. */
export async function placeForTemporary(stateDirectory: string, bytes: number): Promise<string> {
  const name = `${randomBytes(8).toString("hex")}.tmp`;
  const directory = backupDirectory(stateDirectory);
  await removeStaleMemoryDirectories();
  if ((freeBytes(directory) ?? 0) < bytes + reservedBytes)
    return join(await mkdtemp(join(memoryDirectory, memoryPrefix)), name);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  await removeLeftovers(directory);
  return join(directory, name);
}

/** Deletes a temporary backup after it has been copied. */
export async function removeTemporary(file: string): Promise<void> {
  const isInMemory = dirname(file).startsWith(join(memoryDirectory, memoryPrefix));
  await (isInMemory ? removeTree(dirname(file)) : rm(file, { force: true }));
}

/** Returns the name under which this process writes a backup to `target`. */
export function draftOf(target: string): string {
  return `${target}.${process.pid}${unfinished}`;
}

/** Deletes the drafts that killed commands have left in the directory of `target`. */
export async function removeAbandonedDrafts(target: string): Promise<void> {
  for (const name of listOrEmpty(dirname(target))) {
    const [, of = "", pid] = /^(.*)\.(\d+)\.unfinished$/.exec(name) ?? [];
    if (!of.endsWith(".db") && of !== basename(target)) continue;
    const file = join(dirname(target), name);
    // An old draft is abandoned even if another process has its process ID now.
    if (!existsSync(`/proc/${pid}`) || isStale(file)) await rm(file, { force: true }).catch(() => undefined);
  }
}

function isStale(path: string): boolean {
  return Math.abs(Date.now() - (lstatSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0)) > dayMs;
}
