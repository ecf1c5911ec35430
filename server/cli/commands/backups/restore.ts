import { dirname } from "node:path";
import type { Command } from "commander";
import { foldNames } from "../../../../common/fold-names.ts";
import { formatAge, formatTime } from "../../../../common/time.ts";
import { secretNames } from "../../../state/model/rotation.ts";
import { act, type CommandText, define } from "../../define.ts";
import type { CliContext } from "../../run.ts";
import { omissionLines } from "./omissions.ts";
import type { RestoreResult } from "./restore-head.ts";

const text: CommandText = {
  summary: "replace the database with a backup",
  description: `Verifies a backup, then makes it the head's database. Stop the head first; --dry-run also works while it is running. The database that is replaced is moved to a new directory in the state directory, and you can restore it in turn.

Given a directory, or nothing, the command takes the newest backup that is intact and has nodes. Disk wipes, one-time boots and reboots that were pending in the backup are cancelled. DHCP leases are left as they are. Running nodes report again when the head starts, even if they booted after the backup was made. Inventory changes made after the backup are lost.

Rotated secrets and the API tokens stay as they are now. They are read from the database that is replaced, or else from the newest later backup. If that database is unreadable, the command warns that later rotations and removals of tokens are lost.

With two heads, stop only this one. Without an argument, the command takes the newest backup of both. When this head starts, it becomes the active head, and its database replaces the other's, of which both heads keep a copy. A head that has only lost its own database needs no restore: start it.

On a new head, do not run provision init. The configuration directory, the templates, the certificates and the head's other files are restored too where they do not exist. An existing file is never overwritten; if it differs, the backup's version is saved in the state directory.`,
  examples: [
    ["sudo provision restore --dry-run", "verify the newest backup and show what would happen"],
    ["sudo provision restore", "restore the newest backup"],
    ["sudo provision restore /mnt/backups/head.db", "restore this file, also on a new head"],
  ],
  exitStatus: [
    "0  success",
    "1  the backup is missing, damaged or too new, or the head is running; the database was not changed",
    "2  usage error or invalid configuration",
  ],
};

export function addRestore(program: Command, context: CliContext): void {
  const command = define(program, "restore", text).argument(
    "[source]",
    "backup file, a name from the backup directory, or a directory (default: the backup directory of the head)",
  );
  act(command, text, "changes", context, async (run, source?: string) => {
    // Loaded only here, because it imports the whole head.
    const { restoreHead } = await import("./restore-head.ts");
    const result = await restoreHead(run, source);
    if (run.options.json === true) run.json(result);
    else for (const line of describe(result)) run.terminal.out(line);
  });
}

/** This head's previous database is no way back, because the other head may have continued since. */
function pairLines({ otherHead, marker }: NonNullable<RestoreResult["pair"]>, dryRun: boolean): string[] {
  const effect = `when this head starts, the backup ${dryRun ? "would also replace" : "also replaces"} the data of ${otherHead}`;
  if (dryRun) return [effect];
  return [
    effect,
    `  to cancel before that: rm ${marker}`,
    `  to undo after that: restore provision.db from the newest directory ${dirname(marker)}/replaced-TIME`,
  ];
}

function describe(result: RestoreResult): string[] {
  const { dryRun, backup, cancelled, replaced, createdFiles, differingFiles, refusedFiles, copies, pair } =
    result;
  const verb = (done: string, planned: string): string => (dryRun ? `would ${planned}` : done);
  const { file, createdAtMs, nodes, change } = backup;
  const { kept, removedTokens } = result.secrets;
  const cancel = (what: string, names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${verb("cancelled", "cancel")} the pending ${what} of ${foldNames(names)}`];
  return [
    `${verb("restored", "restore")} ${file}${pair?.isBackupFromOtherHead === true ? ` from ${pair.otherHead}` : ""}`,
    `  created ${formatTime(createdAtMs)} (${formatAge(createdAtMs, Date.now())}), ${nodes} ${nodes === 1 ? "node" : "nodes"}, last change ${change}`,
    ...(kept.length === 0
      ? []
      : [
          `${verb("kept", "keep")} the newer secrets: ${kept.map((secret) => secretNames[secret]).join(", ")}`,
        ]),
    ...(removedTokens.length === 0
      ? []
      : [`${verb("left", "leave")} out the tokens that were removed since: ${removedTokens.join(", ")}`]),
    ...cancel("disk wipe", cancelled.wipes),
    ...cancel("one-time boot", cancelled.oneTimeBoots),
    ...cancel("reboot", cancelled.reboots),
    ...createdFiles.map((created) => `${verb("created", "create")} ${created}`),
    ...differingFiles.map((path) => `${verb("left", "leave")} ${path} as it is; it differs from the backup`),
    ...(copies === undefined ? [] : [`saved the backup's versions of those files in ${copies}`]),
    ...refusedFiles.map(
      (name) => `${verb("skipped", "skip")} ${JSON.stringify(name)}: the configuration has no place for it`,
    ),
    ...omissionLines(result.omitted),
    ...(result.imageBuilds === undefined
      ? []
      : [
          "to build the images with their added packages again:",
          ...result.imageBuilds.map((line) => `  ${line}`),
        ]),
    ...(replaced === undefined || pair !== undefined
      ? []
      : [`kept the previous database; to undo: provision restore ${replaced}`]),
    ...(pair === undefined ? [] : pairLines(pair, dryRun)),
    dryRun ? "the backup is intact; nothing was changed" : "next: run provision doctor and start the head",
  ];
}
