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
 * Returns false if the first step collided with a write. SQLite then returns SQLITE_BUSY before it has counted the pages. Node.js 26
 * retries later steps, but here it sees no remaining pages and rejects with SQLITE_OK ("not an error").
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

/** Returns a progress callback that flushes the copy early. The last step flushes with the database locked, so it must be short. */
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
