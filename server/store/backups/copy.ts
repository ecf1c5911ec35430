import { chmodSync, closeSync, fdatasync, openSync } from "node:fs";
import { backup, type BackupOptions, type DatabaseSync } from "node:sqlite";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";

/** Pages copied in one step. A write of the head waits for at most one step, a fraction of a millisecond. */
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
 * False: the first step met a write. SQLite answers SQLITE_BUSY then, before it has counted the pages; Node.js 26, which repeats any
 * later step, sees that none remain and rejects with SQLITE_OK, "not an error".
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

/** The last step forces the copy to the disk with the database locked: this leaves it next to nothing to force. */
function syncing(descriptor: number): () => void {
  const sync = promisify(fdatasync);
  let running = false;
  return () => {
    if (running) return;
    running = true;
    void sync(descriptor)
      .catch(() => undefined) // the backup's own sync will fail, too, and is reported
      .finally(() => (running = false));
  };
}
