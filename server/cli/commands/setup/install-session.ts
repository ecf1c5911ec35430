import { realpathSync, statSync } from "node:fs";
import { type Command, Option } from "commander";
import { withSession } from "../../../admin/install/changes.ts";
import type { Action, Conflict, Session } from "../../../admin/install/session.ts";
import { SystemRoot } from "../../../admin/install/system-root.ts";
import { AppError, errnoOf, messageOf } from "../../../base/lib/errors.ts";
import { usageError } from "../../output/errors.ts";
import { ask } from "../../prompt.ts";
import type { Run } from "../../run.ts";

export const sessionExitStatus = [
  "0  success",
  "1  failure, or an edited file was kept without confirmation",
  "2  usage error or invalid value; nothing was changed",
];

export type InstallOptions = { root?: string; force?: boolean; keepEdited?: boolean };

/** Adds the options of every command that changes the head's system files. */
export function addInstallOptions(command: Command): Command {
  return command
    .option("--root <directory>", "change the system in this directory instead of the running one")
    .option("--force", "overwrite edited files without asking")
    .addOption(new Option("--keep-edited", "keep edited files without asking").conflicts("force"));
}

/** Returns true if the command may ask a question. */
export function canAsk({ terminal, options }: Run<InstallOptions>): boolean {
  return terminal.interactive && options.json !== true && options.dryRun !== true;
}

/**
 * Runs `change`, prints each action, and asks about edited files. `change` returns the lines to print at the end.
 * `otherChanges` describes what the command has changed besides the system's files; it is included in the JSON output.
 * @returns the exit status: 1 if an edited file was kept and the user could not be asked
 */
export async function runSession(
  run: Run<InstallOptions>,
  change: (session: Session) => Promise<readonly string[]>,
  otherChanges?: object,
): Promise<number> {
  const { options, terminal } = run;
  const dryRun = options.dryRun === true;
  const actions: Action[] = [];
  const report = (action: Action): void => {
    actions.push(action);
    if (options.json !== true) terminal.out(actionLine(action));
  };
  const root = rootOf(run);
  const signal = run.context.interrupt();
  const mayOverwrite = (conflict: Conflict): Promise<boolean> => decide(run, conflict);
  const notes = await withSession({ root, dryRun, report, mayOverwrite, signal }, change).catch(explain);

  if (options.json === true) run.json({ ...otherChanges, dryRun, root: root.directory, changes: actions });
  else if (actions.every(({ action }) => action === "keep") && otherChanges === undefined)
    terminal.out("Nothing was changed.");
  else if (dryRun) terminal.out("Dry run: nothing was changed.");
  if (options.json !== true && !dryRun && notes.length > 0) terminal.out(notes.join("\n"));

  const kept = actions.filter(({ difference }) => difference !== undefined).map(({ name }) => name);
  if (kept.length === 0 || dryRun || options.keepEdited === true || canAsk(run)) return 0;
  terminal.err(`provision: not finished: kept ${kept.join(", ")}`);
  terminal.err("try: --force to overwrite edited files, or --keep-edited to leave them");
  return 1;
}

function rootOf({ options }: Run<InstallOptions>): SystemRoot {
  const directory = options.root ?? "/";
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw usageError("--root", `"${directory}" is not a directory`);
  const root = new SystemRoot(realpathSync(directory));
  if (root.isThisMachine && options.dryRun !== true && process.geteuid?.() !== 0)
    throw new AppError("forbidden", "changing the system requires root", {
      hint: "run the command with sudo",
    });
  return root;
}

const questions: Readonly<Record<Conflict["intent"], string>> = {
  update: "Replace it with the new version?",
  restore: "Replace it with the original?",
  remove: "Remove it?",
};

async function decide(
  run: Run<InstallOptions>,
  { path, reason, difference, intent }: Conflict,
): Promise<boolean> {
  const { options, terminal } = run;
  if (options.json !== true) terminal.out(`${path}: ${reason}\n${difference}`.trimEnd());
  if (options.force === true) return true;
  return options.keepEdited !== true && canAsk(run) && ask(`${questions[intent]} [y/N] `);
}

function actionLine({ action, type, name, target, original, reason }: Action): string {
  const subject =
    type === "group" || type === "table" ? `${type} ${name}` : type === "directory" ? `${name}/` : name;
  const details = [
    target === undefined ? "" : ` -> ${target}`,
    reason === undefined ? "" : `: ${reason}`,
    original === undefined ? "" : ` (${action === "restore" ? "from" : "original:"} ${original})`,
  ];
  return `${action.padEnd(8)}${subject}${details.join("")}`;
}

/** Adds the way forward to errors of the file system. */
function explain(error: unknown): never {
  const errno = errnoOf(error);
  if (error instanceof AppError || errno === undefined) throw error;
  const hint =
    errno === "EACCES"
      ? "run the command with sudo"
      : "fix the cause, then run provision install to finish or provision uninstall to undo the installation";
  throw new AppError("environment", messageOf(error), { hint, cause: error });
}
