import { existsSync, mkdtempSync, renameSync } from "node:fs";
import { basename, join } from "node:path";
import { flushSync } from "../../../base/os/files.ts";
import { databaseFile } from "../state-files.ts";

/** Creates the directory for a database that a restore replaces. */
export function createReplacedDirectory(stateDirectory: string, nowMs: number): string {
  const time = new Date(nowMs).toISOString().replaceAll(/[:.]/g, "-");
  return mkdtempSync(join(stateDirectory, `replaced-${time}-`));
}

/** Moves the database and SQLite's files beside it into such a directory. Returns the new path, or undefined if there was no database. */
export function moveDatabaseAside(stateDirectory: string, nowMs: number): string | undefined {
  const file = databaseFile(stateDirectory);
  const present = ["", "-wal", "-shm", "-journal"]
    .map((suffix) => file + suffix)
    .filter((path) => existsSync(path));
  if (present.length === 0) return undefined;
  const directory = createReplacedDirectory(stateDirectory, nowMs);
  for (const path of present) renameSync(path, join(directory, basename(path)));
  flushSync(directory);
  return present[0] === file ? databaseFile(directory) : undefined;
}
