import { type AppError, messageOf } from "../../base/lib/errors.ts";
import type { Log } from "../../base/lib/log.ts";
import { every, type Loop } from "../../base/os/every.ts";
import type { Component } from "../../state/host/components.ts";
import type { BackupUseCases } from "../use-cases/backups.ts";
import { type CronSchedule, scheduleCron } from "./cron.ts";
import type { UseCaseDeps } from "../use-cases/deps.ts";
import type { UseCases } from "../use-cases/use-cases.ts";
import { dirname } from "node:path";
import { formatBytes } from "../../../common/sizes.ts";
import { reportOf } from "../../state/problems/component-report.ts";
import type { HeadProblem } from "../../state/problems/open-problem.ts";

type Deps = Pick<UseCaseDeps, "database" | "leaseLog"> & { backups: BackupUseCases };

/** Interval at which the head checks its files. */
const checkEveryMs = 1000;

/** Delay of the first backup, so that it does not compete with nodes that reconnect after a start. */
const firstBackupMs = 60_000;

/** Delay before a failed backup is repeated. */
const retryMs = 15 * 60_000;

/**
 * Watches the database and the lease log, which the core opens before the components start. If the database file is lost, its
 * content can still be read through the open descriptor, and is saved as a backup.
 */
export function databaseComponent({ database, leaseLog, backups }: Deps, log: Log): Component {
  let loop: Loop | undefined;
  let logged: string | undefined;
  let rescue: Promise<void> | undefined;
  let rescued = "";
  const problem = (): AppError | undefined => database.health.problem() ?? leaseLog.problem();
  const save = async (): Promise<void> => {
    try {
      const { file } = await backups.create("automatic");
      rescued = `; its content was saved to ${file}`;
      log.warn({ file }, "saved the content of the lost database as a backup");
    } catch (error) {
      log.error({ error: messageOf(error) }, "cannot save the content of the lost database");
    }
  };
  const check = (): void => {
    leaseLog.checkFile();
    const found = problem();
    if (found !== undefined && found.message !== logged) log.error({ hint: found.hint }, found.message);
    logged = found?.message;
    if (database.health.lostFile() !== undefined) rescue ??= save();
  };
  return {
    name: "database",
    start: async () => {
      loop = every({ intervalMs: checkEveryMs, log, failure: "cannot check the database" }, check);
    },
    stop: async () => {
      await loop?.stop();
      check();
      await rescue;
    },
    status: () => {
      const [found, low] = [problem(), database.health.lowSpace()];
      const problems: HeadProblem[] = [];
      if (found)
        problems.push({ kind: "database", subject: "", text: found.message + rescued, remedy: found.hint });
      const lost = database.health.historyProblem();
      if (lost) problems.push({ kind: "history", subject: "", text: lost.message, remedy: lost.hint });
      if (low) {
        const text = `the disk of ${dirname(database.file)} is nearly full: only ${formatBytes(low.freeBytes)} of space is left`;
        problems.push({ kind: "head-disk", subject: "", text, severity: Number(low.isUrgent) });
      }
      return reportOf(database.file, problems);
    },
  };
}

/** Backs up the database once after the start and then every night, and ends API tokens when they expire. */
export function backupComponent(
  { backups, tokens }: Pick<UseCases, "backups" | "tokens">,
  log: Log,
): Component {
  let sweeping: Loop | undefined;
  let nightly: CronSchedule | undefined;
  let timer: NodeJS.Timeout | undefined;
  const backUp = async (kind: "nightly" | "automatic"): Promise<void> => {
    clearTimeout(timer);
    try {
      await backups.create(kind);
    } catch (error) {
      log.error({ error: messageOf(error) }, "the database could not be backed up");
      if (nightly !== undefined) timer = setTimeout(() => void backUp(kind), retryMs);
    }
  };
  return {
    name: "schedules",
    start: async () => {
      timer = setTimeout(() => void backUp("automatic"), firstBackupMs);
      // Tokens must also expire while an earlier sweep waits for the database.
      sweeping = every(
        { intervalMs: checkEveryMs, log, failure: "cannot end expired tokens" },
        () => void tokens.sweep(),
      );
      nightly = scheduleCron("17 3 * * *", () => backUp("nightly"), {
        log,
        failure: "cannot start the nightly backup",
      });
    },
    // Closing the database waits for a backup in progress.
    stop: async () => {
      clearTimeout(timer);
      nightly?.destroy();
      nightly = undefined;
      await sweeping?.stop();
    },
    isUnchecked: () => !backups.hasSucceeded,
    status: () => {
      const text = `the last backup failed: ${messageOf(backups.failure)}`;
      return reportOf(
        "nightly backup of the database",
        backups.failure === undefined ? [] : [{ kind: "backup", subject: "", text }],
      );
    },
  };
}
