import type { Command } from "commander";
import { commandNames, loadCommands } from "./command-table.ts";
import { quickStartHelp, rangesHelp } from "./help-topics.ts";
import { createRootCommand } from "./root-command.ts";
import type { CliContext } from "./run.ts";

const allCommands = await loadCommands(commandNames);

/** Builds the whole command tree, for help, completion and documentation. Add a new command to command-table.ts. */
export function createProgram(context: CliContext): Command {
  return createRootCommand(context, allCommands).addHelpText(
    "after",
    `\n${rangesHelp}\n\n${quickStartHelp}\n`,
  );
}
