import { schedule, type ScheduledTask } from "node-cron";
import { systemClock } from "../lib/clock.ts";
import { messageOf } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import type { Database } from "../store/database.ts";
import type { Lifecycle } from "../system/components.ts";

/** Delay of the first backup, so that it does not compete with nodes that reconnect after a start. */
const firstBackupMs = 60_000;

/** Backs up the database once after the start and then every night. */
export function createBackupSchedule(database: Database, log: Log): Lifecycle {
  let task: ScheduledTask | undefined;
  let first: NodeJS.Timeout | undefined;
  const backUp = async (): Promise<void> => {
    try {
      await database.backup(systemClock.nowMs());
    } catch (error) {
      log.error({ error: messageOf(error) }, "the database could not be backed up");
    }
  };
  return {
    start: async () => {
      first = setTimeout(() => void backUp(), firstBackupMs);
      task = schedule("17 3 * * *", backUp);
    },
    stop: async () => {
      clearTimeout(first);
      await task?.destroy(); // closing the database waits for a backup in progress
    },
  };
}
