import { createReadStream, createWriteStream, existsSync, mkdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import type { Command } from "commander";
import { formatBytes } from "../../../../common/sizes.ts";
import { AppError, messageOf } from "../../../base/lib/errors.ts";
import type { BackupResponse } from "../../../state/model/responses/head.ts";
import { replaceWithAsync } from "../../../base/os/files.ts";
import { missingMount, recordMount } from "../../../state/store/backups/destination-mounts.ts";
import { nextBackupName } from "../../../state/store/backups/directory.ts";
import { draftOf, removeAbandonedDrafts, removeTemporary } from "../../../state/store/backups/leftovers.ts";
import { incompleteText, siteFileNames } from "../../../state/store/head-files.ts";
import { backupDirectory } from "../../../state/store/state-files.ts";
import { act, type CommandText, define } from "../../define.ts";
import { isOneOfTwo } from "../../head.ts";
import { usageError } from "../../output/errors.ts";
import { checkOutput } from "../../output-file.ts";
import type { CliContext, Run } from "../../run.ts";
import { checkAccess } from "./backup-access.ts";
import { omissionLines } from "./omissions.ts";
import { configOf } from "../../run-config.ts";

const text: CommandText = {
  summary: "back up the database and the configuration",
  description: `Writes one verified file with the database (inventory, history, boot events and private keys), the configuration directory, your templates, the TLS certificates of the API and of HTTP services, the packages that build-image has added to each image, and the other files that a new head needs. Links are followed. It works whether or not the head is running, and a backup to another disk works while the state disk is full. The command lists what is not included, such as the images and the shared directory. If it leaves out a file because of a limit or an error, or cannot dump Slurm's accounting, it writes the rest and exits with 1.

Without a destination, the backup goes to the directory "backups" in the state directory, which retains the newest 14 manual and 14 nightly backups. The destination can be a file or a directory; no backup is ever deleted there. The command fails if the destination is in an empty mount point: one that /etc/fstab lists, or that had a file system at an earlier backup. Only the owner can read the backup. Keep a copy on another machine.`,
  examples: [
    ["sudo provision backup", "back up to the state directory"],
    ["sudo provision backup /mnt/backups/", "write a file that is named after the time into this directory"],
    ["sudo provision backup head.db --force", "write this file, even if it exists"],
  ],
};

type Options = { force?: boolean; allowUnmounted?: boolean };

export function addBackup(program: Command, context: CliContext): void {
  const command = define(program, "backup", text)
    .argument("[destination]", "file or directory (default: the backup directory of the head)")
    .option("--force", "overwrite the destination file if it exists")
    .option(
      "--allow-unmounted",
      "write into a mount point whose file system is missing, and forget that mount",
    );
  act<Options>(command, text, "changes", context, async (run, destination?: string) => {
    const { dryRun = false, json = false } = run.options;
    const { stateDirectory } = configOf(run);
    const target = destination === undefined ? undefined : targetFile(run, destination);
    const directory = target === undefined ? backupDirectory(stateDirectory) : dirname(target);
    checkMounted(run, directory);
    if (dryRun) {
      await run.head((head) => head.call("GET /api/v1/status"));
      const file = target ?? directory;
      return json ? run.json({ file, dryRun }) : run.terminal.out(`would back up to ${file}`);
    }
    // The head would report the mount that the administrator gives up.
    if (run.options.allowUnmounted === true) recordMount(stateDirectory, directory);
    const { file, omitted } =
      target === undefined
        ? await run.head((head) => head.call("POST /api/v1/backups"))
        : await backUpTo(run, target);
    recordMount(stateDirectory, directory);
    if (json) run.json({ file, dryRun, omitted });
    else {
      const detail =
        target === undefined ? await activeHeadNote(run) : ` (${formatBytes(statSync(file).size)})`;
      run.terminal.out([`backed up to ${file}${detail}`, ...omissionLines(omitted)].join("\n"));
    }
    const incomplete = incompleteText(omitted);
    if (incomplete !== undefined)
      throw new AppError("environment", `the backup is incomplete: ${incomplete}`, {
        hint: "fix the cause, and back up again; a file that the head does not need can move out of its directories",
      });
  });
}

function checkMounted(run: Run<Options>, directory: string): void {
  const missing = missingMount(configOf(run).stateDirectory, directory);
  if (missing === undefined || run.options.allowUnmounted === true) return;
  throw new AppError(
    "conflict",
    `${missing} is not mounted, so the backup would go into the empty mount point`,
    {
      hint: `mount ${missing}; if no file system belongs there, add --allow-unmounted`,
    },
  );
}

/** Names the machine that has the file, if this one is the standby. */
async function activeHeadNote(run: Run<Options>): Promise<string> {
  if (!isOneOfTwo(configOf(run))) return "";
  const heads = await (await run.runningHead())?.call("GET /api/v1/heads").catch(() => undefined);
  return heads?.active === undefined || heads.active === heads.self ? "" : ` on ${heads.active}`;
}

function targetFile(run: Run<Options>, destination: string): string {
  if (destination === "" || destination === "-")
    throw usageError("destination", "expected a file or a directory");
  const { stateDirectory, file: configFile, templates } = configOf(run);
  const path = resolve(destination);
  checkAccess(backupDirectory(stateDirectory), true);
  checkAccess(path, true);
  const stat = statSync(path, { throwIfNoEntry: false });
  if (stat?.isDirectory() === true || (stat === undefined && destination.endsWith("/")))
    return join(path, nextBackupName(path, Date.now(), true));
  if (!existsSync(dirname(path)))
    throw new AppError("not-found", `the directory ${dirname(path)} does not exist`);
  const siteFiles = siteFileNames.map((name) => join(dirname(configFile), name));
  checkOutput(run, path, {
    inputs: [...siteFiles, ...(templates !== undefined && path.endsWith(".hbs") ? [templates] : [])],
  });
  if (stat === undefined || run.options.force === true) return path;
  throw new AppError("conflict", `${path} already exists`, { hint: "--force to overwrite it" });
}

/** The head writes only to its own directories, and this process copies the file with its user's permissions. */
async function backUpTo(run: Run<Options>, target: string): Promise<BackupResponse> {
  const { file, omitted } = await run.head((head) => head.call("POST /api/v1/backups/temporary"));
  const signal = run.context.interrupt();
  const copy = (draft: string): Promise<void> =>
    pipeline(createReadStream(file), createWriteStream(draft, { flags: "wx", mode: 0o600 }), { signal });
  try {
    mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    await removeAbandonedDrafts(target);
    await replaceWithAsync(target, copy, draftOf(target));
    return { file: target, omitted };
  } catch (error) {
    throw new AppError("environment", `cannot write ${target}: ${messageOf(error)}`, { cause: error });
  } finally {
    await removeTemporary(file);
  }
}
