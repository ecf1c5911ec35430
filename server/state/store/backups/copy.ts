import { chmodSync, closeSync, fdatasync, openSync } from "node:fs";
import { backup, type BackupOptions, type DatabaseSync } from "node:sqlite";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";

/** Number of pages copied per step. A database write waits for at most one step, which takes less than a millisecond. */
const pagesOfStep = 100;

/**
 * Copies an open database to a file that only its owner can read. SQLite's online backup works in steps outside the event
 * loop, and includes what is written meanwhile.
 */
export async function copyTo(raw: DatabaseSync, file: string): Promise<void> {
  const descriptor = openSync(file, "w", 0o600);
  try {
    const options = { rate: pagesOfStep, progress: syncing(descriptor) };
    while (!(await copied(raw, file, options))) await setImmediate();
  } finally {
    closeSync(descriptor);
  }
  chmodSync(file, 0o600);
}

/**
 * Runs SQLite's online backup. Returns false if the caller must retry because a write blocked the first step. Node.js 26 reports that case
 * as an error with code 0 (SQLITE_OK, "not an error").
 */
async function copied(raw: DatabaseSync, file: string, options: BackupOptions): Promise<boolean> {
  try {
    await backup(raw, file, options);
    return true;
  } catch (error) {
    if (error instanceof Error && "errcode" in error && error.errcode === 0) return false;
    throw error;
  }
}

/** Returns a progress callback that flushes the copy as it grows, so that the final flush, which locks the database, is short. */
function syncing(descriptor: number): () => void {
  const sync = promisify(fdatasync);
  let running = false;
  return () => {
    if (running) return;
    running = true;
    void sync(descriptor)
      .catch(() => undefined) // The backup's own sync will also fail, and that error is reported.
      .finally(() => (running = false));
  };
}
