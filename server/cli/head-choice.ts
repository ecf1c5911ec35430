import { AppError } from "../base/lib/errors.ts";
import { usageError } from "./output/errors.ts";

/** Commands that work on the files, processes or network of the machine that they run on. */
const localCommands: ReadonlySet<string> = new Set([
  "setup",
  "install",
  "init",
  "doctor",
  "bugreport",
  "serve",
  "uninstall",
  "backup",
  "list-backups",
  "restore",
  "build-image",
  "import-image",
  "export-image",
  "diff-images",
  "shell-image",
  "mon",
  "simulate",
  "lab",
  "vagrant",
]);

/** Returns the URL of the remote head that a command is to use, if any. An option takes precedence over the environment. */
export function chooseRemote(
  { remote, config }: { remote?: string; config?: string },
  environment: string | undefined,
): string | undefined {
  if (remote !== undefined && config !== undefined)
    throw usageError("", "--remote and --config cannot be used together");
  if (config !== undefined || environment === "") return remote;
  return remote ?? environment;
}

/** Returns true if a top-level command cannot use a remote head. */
export function isLocalCommand(name: string): boolean {
  return localCommands.has(name);
}

/** Returns the error for a command that was given a remote head but cannot use one. */
export function localCommandError(name: string): AppError {
  return new AppError(
    "invalid",
    `${name} works only on the machine that it runs on, and cannot use a remote head`,
    {
      hint: "run it on the head; to use this machine, omit --remote and unset PROVISION_REMOTE",
    },
  );
}
