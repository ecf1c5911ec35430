import type { Command } from "commander";
import { commandNames, loadCommands } from "./command-table.ts";
import { overview } from "./help-overview.ts";
import { helpTopics } from "./help-topics.ts";
import { createRootCommand, helpWidth } from "./root-command.ts";
import type { CliContext } from "./run.ts";

const allCommands = await loadCommands(commandNames);

/** Builds the whole command tree, for help, completion and documentation. Add a new command to command-table.ts. */
export function createProgram(context: CliContext): Command {
  const program = createRootCommand(context, allCommands);
  const topics = [...helpTopics].map(([name, { summary }]) => [name, summary] as const);
  program.helpInformation = () => overview(program, topics, helpWidth(context.streams.stdout.columns));
  return program;
}
