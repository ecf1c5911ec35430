import type { Command } from "commander";
import { commandNames, loadCommands, shortNamesBySubject } from "./command-table.ts";
import { overview } from "./help-overview.ts";
import { createRootCommand, helpWidth } from "./root-command.ts";
import type { CliContext } from "./run.ts";

const allCommands = await loadCommands(commandNames);

/** Builds the whole command tree, for help, completion and documentation. Add a new command to command-table.ts. */
export function createProgram(context: CliContext): Command {
  const program = createRootCommand(context, allCommands);
  program.helpInformation = () =>
    overview(program, shortNamesBySubject(), helpWidth(context.streams.stdout.columns));
  return program;
}
